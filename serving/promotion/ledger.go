package promotion

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// State is what became of a record.
type State string

// A record is claimed first. Then it is done, or lost to another promotion of the same moment.
const (
	Claimed State = "claimed"
	Lost    State = "lost"
	Done    State = "done"
)

const tagPrefix = "promotion."

var tagForm = regexp.MustCompile(`^promotion\.([A-Za-z][A-Za-z0-9_-]*)\.([1-9][0-9]{0,8})\.([0-9a-f]{16})(?:\.(claimed|lost))?$`)

// slot is what the tags say about a record.
type slot struct {
	alias  string
	number int
	id     string // the start of its digest
	state  State
}

func idOf(digest string) string { return strings.TrimPrefix(digest, "sha256:")[:16] }

// tag is the one that says that the record has a state.
func (s slot) tag(state State) string {
	tag := fmt.Sprintf("%s%s.%d.%s", tagPrefix, s.alias, s.number, s.id)
	if state != Done {
		tag += "." + string(state)
	}
	return tag
}

// slots reads tags. The result is ordered by alias, number and id, and has each record's last state.
func slots(tags []string) (all []slot) {
	for _, tag := range tags {
		if m := tagForm.FindStringSubmatch(tag); m != nil {
			number, _ := strconv.Atoi(m[2]) // nine digits at most
			all = append(all, slot{m[1], number, m[3], cmp.Or(State(m[4]), Done)})
		}
	}
	order := func(a, b slot) int {
		return cmp.Or(strings.Compare(a.alias, b.alias), a.number-b.number, strings.Compare(a.id, b.id))
	}
	last := []State{Done, Lost, Claimed}
	slices.SortFunc(all, func(a, b slot) int {
		return cmp.Or(order(a, b), slices.Index(last, a.state)-slices.Index(last, b.state))
	})
	return slices.CompactFunc(all, func(a, b slot) bool { return order(a, b) == 0 })
}

// newest are the records with the highest number among those that are done: one, unless there is a fork.
func newest(all []slot) (heads []slot) {
	for _, s := range all {
		if s.state != Done {
			continue
		}
		if len(heads) > 0 && s.number > heads[0].number {
			heads = nil
		}
		heads = append(heads, s)
	}
	return heads
}

// ledger is the records of an alias.
type ledger struct {
	alias   *registry.Repository
	trusted signature.Keys
}

func (l ledger) list(ctx context.Context) ([]slot, error) {
	tags, err := l.alias.Tags(ctx, tagPrefix+l.alias.Reference()+".")
	return slots(tags), err
}

// points is the digest that the alias's tag stands for, "" if there is no such tag.
func (l ledger) points(ctx context.Context) (string, error) {
	digest, err := l.alias.Digest(ctx)
	if errors.Is(err, registry.ErrNotFound) {
		return "", nil
	}
	return digest, err
}

// read fetches a record, and refuses one that its tag doesn't describe. Whether it is trusted is left to
// the caller.
func (l ledger) read(ctx context.Context, s slot) (*Entry, error) {
	var envelope json.RawMessage
	err := l.alias.At(s.tag(s.state)).Attached(ctx, artifactType, &envelope)
	if errors.Is(err, registry.ErrNoReferrer) || errors.Is(err, registry.ErrNotFound) {
		return nil, l.refuse("the tag %s holds no record", s.tag(s.state))
	}
	if err != nil {
		return nil, err
	}
	e, err := parse(envelope, l.trusted)
	switch {
	case err != nil:
		return nil, l.refuse("the tag %s holds %v", s.tag(s.state), err)
	case e.Repository != l.alias.Path() || e.Alias != s.alias || e.Number != s.number:
		return nil, l.refuse("record %d of %.200q was replayed as record %d", e.Number, e.Repository+":"+e.Alias, s.number)
	case idOf(e.Digest) != s.id:
		return nil, l.refuse("record %d has another digest than its tag %s says", e.Number, s.tag(s.state))
	}
	e.State = s.state
	return e, nil
}

// find is the record, of those that are done, that has last promoted a manifest. It is nil if there is
// none. It passes over records that are damaged or, where there are keys, not trusted.
func (l ledger) find(ctx context.Context, all []slot, digest string) (*Entry, error) {
	for _, s := range slices.Backward(all) {
		if s.state != Done {
			continue
		}
		e, err := l.read(ctx, s)
		switch {
		case errors.Is(err, ErrRefused):
		case err != nil:
			return nil, err
		case e.To.Digest == digest && (e.Trusted || len(l.trusted) == 0):
			return e, nil
		}
	}
	return nil, nil
}

// ErrRefused is in the error about an alias whose records don't vouch for it.
var ErrRefused = errors.New("refused")

// refusal is an ErrRefused.
type refusal struct{ alias, why string }

// Error names the alias and says why.
func (r *refusal) Error() string { return r.alias + " is refused: " + r.why }

// Unwrap is ErrRefused.
func (r *refusal) Unwrap() error { return ErrRefused }

func (l ledger) refuse(format string, args ...any) error {
	return &refusal{l.alias.String(), fmt.Sprintf(format, args...)}
}
