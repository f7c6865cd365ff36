package promotion

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// maxTextBytes is the maximum length of Request.Who and Request.Reason.
const maxTextBytes = 2000

// A Request describes a promotion, which points an alias at a version.
type Request struct {
	Version *registry.Repository // HOST/NAME:VERSION
	Alias   string
	Who     string
	Reason  string
	Test    *evaluate.Set // nil for a rollback, which requires a Reason
	Gate    Gate
	Key     *ecdsa.PrivateKey // signs the record; nil leaves it unsigned
	Trusted signature.Keys    // other keys that may have signed the bundle and earlier records
	Doing   func(step string) // if not nil, called before each slow step
	Warn    func(text string) // if not nil, called with warnings about the test set, such as unseen categories
}

// An Outcome is the result of a promotion.
type Outcome struct {
	Record
	Digest  string `json:"digest,omitempty"`   // the record's digest; "" if the gate refused
	Already bool   `json:"already,omitempty"`  // the newest record already promoted this version, and is returned here
	PutBack bool   `json:"put_back,omitempty"` // with Already: the tag did not match that record and was restored
}

// Promote tests a version, records the promotion and moves the alias. If the error is an ErrGate and the version
// was tested, the outcome holds the test results.
func Promote(ctx context.Context, q Request) (*Outcome, error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	l := ledger{q.Version.At(q.Alias), q.Trusted}
	if q.Key != nil {
		l.trusted = append(slices.Clip(l.trusted), &q.Key.PublicKey)
	}
	digest, err := q.Version.Digest(ctx)
	if err != nil {
		return nil, err
	}
	all, err := l.list(ctx)
	if err != nil {
		return nil, err
	}
	points, err := l.points(ctx)
	if err != nil {
		return nil, err
	}
	head, err := l.predecessor(ctx, all, points, q.Key != nil)
	if err != nil {
		return nil, err
	}
	r := Record{Repository: q.Version.Path(), Alias: q.Alias, Number: 1, Who: q.Who, Reason: q.Reason, To: Model{Digest: digest}}
	if tag := q.Version.Reference(); tag != digest {
		r.To.Tag = tag
	}
	switch {
	case head != nil && head.To.Digest == digest && len(newest(all)) == 1 && head.Signed == (q.Key != nil):
		return &Outcome{head.Record, head.Digest, true, points != digest}, l.point(ctx, &head.Record)
	case head != nil:
		r.Number, r.Before, r.From = head.Number+1, head.Digest, &head.To
	case points != "" && points != digest: // the tag was pushed manually
		r.From = &Model{Digest: points}
	}
	if q.Test == nil {
		err = l.back(ctx, all, &r)
	} else if err = q.measure(ctx, l, &r); errors.Is(err, ErrGate) {
		return &Outcome{Record: r}, err
	}
	if err != nil {
		return nil, err
	}
	r.When = time.Now().UTC()
	if digest, err = l.commit(ctx, &r, q.Key); err != nil {
		return nil, err
	}
	return &Outcome{Record: r, Digest: digest}, nil
}

func (q *Request) check() error {
	switch err := CheckAlias(q.Alias); {
	case err != nil:
		return err
	case q.Version.Reference() == q.Alias:
		return fmt.Errorf("%v is the alias itself: name a version, as in HOST/NAME:5", q.Version)
	case q.Test == nil && strings.TrimSpace(q.Reason) == "":
		return errors.New("a new version needs --test FILE, and going back to an earlier one needs --reason TEXT")
	case len(q.Reason) > maxTextBytes || len(q.Who) > maxTextBytes:
		return fmt.Errorf("--reason and --by are limited to %d bytes each", maxTextBytes)
	}
	return q.Gate.check()
}

// predecessor returns the promotion record that the next record will follow, or nil if there is none. If the
// history has forked, it chooses the branch that matches the alias's tag, whose digest is the argument points.
// signs is whether the next record will be signed. Once an alias has a signed record, all later records must be
// signed too.
func (l ledger) predecessor(ctx context.Context, all []slot, points string, signs bool) (head *Entry, err error) {
	for _, s := range newest(all) {
		e, err := l.read(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("%w: delete that tag", err)
		}
		switch {
		case e.Signed && !signs:
			return nil, fmt.Errorf("%v has signed records, and its followers would refuse an unsigned one: give --key NAME.key", l.alias)
		case e.Signed && !e.Trusted:
			return nil, l.refuse("%s: give that key with --trust, or delete the tag %s", e.distrust(), s.tag(Done))
		case !e.Signed && signs:
			if err := l.neverSigned(ctx, all, s); err != nil {
				return nil, err
			}
		}
		if head == nil || e.To.Digest == points {
			head = e
		}
	}
	return head, nil
}

// neverSigned returns an error if any completed promotion record of the alias is signed. It is called when the
// newest record (the argument unsigned) has no signature. Accepting an unsigned record after signed ones would let
// anyone choose the version that new versions are compared against.
func (l ledger) neverSigned(ctx context.Context, all []slot, unsigned slot) error {
	for _, s := range slices.Backward(all) {
		e, err := l.read(ctx, s)
		if err != nil && !errors.Is(err, ErrRefused) {
			return err
		}
		if err == nil && e.State == Done && e.Signed {
			return l.refuse("record %d is not signed, and record %d is: delete the tag %s", unsigned.number, e.Number, unsigned.tag(Done))
		}
	}
	return nil
}

// back marks the promotion record r as a rollback and fills in its version number. It returns an error unless an
// earlier record shows that the alias has pointed to the same target before.
func (l ledger) back(ctx context.Context, all []slot, r *Record) error {
	earlier, err := l.find(ctx, all, r.To.Digest)
	if err != nil {
		return err
	}
	if earlier == nil {
		kind := "record"
		if len(l.trusted) > 0 {
			kind = "trusted record"
		}
		return fmt.Errorf("no %s shows that %v ever pointed to %.19s, so this is not a rollback: give --test FILE", kind, l.alias, r.To.Digest)
	}
	r.Back, r.To.Version = true, earlier.To.Version
	return nil
}
