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

// A State tells whether a promotion record has been committed.
type State string

// The states of a promotion record. A record is Claimed while its promotion is in progress. It then becomes Done,
// or Lost if a concurrent promotion wins.
const (
	Claimed State = "claimed"
	Lost    State = "lost"
	Done    State = "done"
)

const tagPrefix = "promotion."

var tagForm = regexp.MustCompile(`^promotion\.([A-Za-z][A-Za-z0-9_-]*)\.([1-9][0-9]{0,8})\.([0-9a-f]{16})(?:\.(claimed|lost))?$`)

// A slot identifies a promotion record by the fields that are encoded in its registry tag,
// promotion.ALIAS.NUMBER.ID.
type slot struct {
	alias  string
	number int
	id     string // prefix of the record's digest
	state  State
}

func idOf(digest string) string { return strings.TrimPrefix(digest, "sha256:")[:16] }

// tag returns the registry tag that marks the promotion record s as having the given state.
func (s slot) tag(state State) string {
	tag := fmt.Sprintf("%s%s.%d.%s", tagPrefix, s.alias, s.number, s.id)
	if state != Done {
		tag += "." + string(state)
	}
	return tag
}

// slots parses the registry tags of promotion records and ignores all other tags. The result is sorted by alias,
// number and id, and has each record's latest state.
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

// newest returns the completed promotion records with the highest number. There is more than one only if the
// history has forked.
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

// A ledger reads and writes the promotion records of one alias in a registry.
type ledger struct {
	alias   *registry.Repository
	trusted signature.Keys
}

func (l ledger) list(ctx context.Context) ([]slot, error) {
	tags, err := l.alias.Tags(ctx, tagPrefix+l.alias.Reference()+".")
	return slots(tags), err
}

// points returns the digest that the alias points to, or "" if the tag does not exist.
func (l ledger) points(ctx context.Context) (string, error) {
	digest, err := l.alias.Digest(ctx)
	if errors.Is(err, registry.ErrNotFound) {
		return "", nil
	}
	return digest, err
}

// read fetches the promotion record s from the registry and checks that it matches its tag. The caller must check
// whether the record is trusted.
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
		return nil, l.refuse("record %d does not match the digest in its tag %s", e.Number, s.tag(s.state))
	}
	e.State = s.state
	return e, nil
}

// find returns the latest completed promotion record whose target is the manifest with the given digest, or nil. It
// skips damaged records and, if the ledger has trusted keys, records that none of those keys signed.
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

// ErrRefused is wrapped by the error for an alias whose promotion records fail verification or do not match its
// tag.
var ErrRefused = errors.New("refused")

// A refusal explains why an alias failed verification against its promotion records. It wraps ErrRefused.
type refusal struct{ alias, why string }

// Error returns the alias and the reason.
func (r *refusal) Error() string { return r.alias + " is refused: " + r.why }

// Unwrap returns ErrRefused.
func (r *refusal) Unwrap() error { return ErrRefused }

func (l ledger) refuse(format string, args ...any) error {
	return &refusal{l.alias.String(), fmt.Sprintf(format, args...)}
}
