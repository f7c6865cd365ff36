package promotion

import (
	"context"
	"errors"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// A Mark identifies the newest promotion record that a server following an alias has seen, so that replays of older
// records can be refused. The zero value means none.
type Mark struct {
	Number int    `json:"number"`
	Digest string `json:"digest"`
}

// A Standing describes the model version that an alias, a registry tag such as champion, currently points to.
type Standing struct {
	Digest  string  // manifest digest; pull alias.At(Digest), because the tag may move
	Version int     // the version to serve from that bundle; 0, meaning the newest, if there is no record
	Record  *Record // nil only if there are no keys and the tag does not match the newest record
	Seen    Mark    // store this, even across restarts, and pass it to the next call
}

// The first and last pauses of Current's exponential backoff. A promotion writes its record and then moves the tag,
// so a reader that arrives between the two steps sees a mismatch and must retry.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 400 * time.Millisecond
)

// Current returns the model version that an alias of the form HOST/NAME:ALIAS points to. seen identifies the newest
// promotion record that the caller has seen so far.
//
// If there are trusted keys, the newest record must be signed by one of them, must not be older than the one
// already seen, and must match the tag. Otherwise the error wraps ErrRefused. Without keys, the tag itself is
// trusted.
func Current(ctx context.Context, alias *registry.Repository, trusted signature.Keys, seen Mark) (Standing, error) {
	if err := CheckAlias(alias.Reference()); err != nil {
		return Standing{Seen: seen}, err
	}
	l := ledger{alias, trusted}
	standing := Standing{Seen: seen}
	backoff := retry.Backoff{First: firstPause}
	err := backoff.Do(ctx, func(try int) (again bool, err error) {
		digest, err := alias.Digest(ctx)
		if err != nil {
			return false, err
		}
		all, head, err := l.head(ctx, seen)
		last := backoff.Delay(try) > lastPause
		switch {
		case err == nil && head != nil && head.To.Digest == digest:
			standing = Standing{digest, head.To.Version, &head.Record, Mark{head.Number, head.Digest}}
			return false, nil
		case len(trusted) == 0 && (err == nil || errors.Is(err, ErrRefused)):
			standing.Digest = digest
			return false, nil
		case err != nil:
			return false, err
		case head == nil || head.Digest == seen.Digest || head.From == nil || head.From.Digest != digest || last:
			if now, err := alias.Digest(ctx); err != nil || now == digest || last {
				return false, l.mismatch(ctx, all, head, digest)
			}
		}
		return true, nil
	})
	return standing, err
}

// head lists the alias's promotion records and reads the newest, which is nil if there is none. It returns
// ErrRefused if the history forks, or if the newest record is untrusted. It also does so if the history has been
// rolled back or rewritten since the caller saw the record identified by seen.
func (l ledger) head(ctx context.Context, seen Mark) (all []slot, head *Entry, err error) {
	if all, err = l.list(ctx); err != nil {
		return nil, nil, err
	}
	heads := newest(all)
	switch {
	case len(heads) > 1:
		return all, nil, l.refuse("its history forks: there are %d records with number %d: promote again to resolve it", len(heads), heads[0].number)
	case len(heads) == 0 && seen.Number > 0:
		return all, nil, l.refuse("its records are gone, and record %d was seen", seen.Number)
	case len(heads) == 0:
		return all, nil, nil
	}
	head, err = l.read(ctx, heads[0])
	switch {
	case err != nil:
		return all, nil, err
	case len(l.trusted) > 0 && !head.Trusted:
		return all, nil, l.refuse("%s", head.distrust())
	case head.Number < seen.Number:
		return all, nil, l.refuse("record %d of the older %v was replayed: record %d was seen", head.Number, head.To, seen.Number)
	case head.Number == seen.Number && head.Digest != seen.Digest:
		return all, nil, l.refuse("record %d differs from the one that was seen: its history was rewritten", head.Number)
	}
	return all, head, nil
}

// lookBack limits how many recent promotion records are searched to explain why an alias's tag does not match its
// newest record. A server repeats that search at every poll, so it must be cheap.
const lookBack = 8

// mismatch returns the error for an alias whose tag points to digest, which is not the target of the newest
// promotion record, head.
func (l ledger) mismatch(ctx context.Context, all []slot, head *Entry, digest string) error {
	earlier, err := l.find(ctx, all[max(0, len(all)-lookBack):], digest)
	if err != nil {
		return err
	}
	if earlier != nil && head != nil {
		return l.refuse("the tag is back at the older %v without a record: record %d says %v: gorun bundle promote moves it", earlier.To, head.Number, head.To)
	}
	what := "the bundle"
	switch signed, err := l.alias.At(digest).Signed(ctx); {
	case errors.Is(err, registry.ErrNoBundle):
		what = "the artifact"
	case err != nil:
		return err
	case !signed:
		what = "the unsigned bundle"
	}
	return l.refuse("the tag was moved to %s %.19s without a record: gorun bundle promote writes one", what, digest)
}
