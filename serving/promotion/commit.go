package promotion

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

// lease is how long the record of a promotion in progress (a claim) blocks other promotions of the same alias. The
// promotion that wrote the claim gives up after half of that time, which leaves the other half for clock skew.
const lease = time.Minute

// ErrLost is wrapped by the error of a promotion that lost to a concurrent one. The losing promotion changed
// nothing.
var ErrLost = errors.New("nothing was changed: promote again")

// commit writes a promotion record to the registry and moves the alias's tag. Registry tags have no
// compare-and-swap, so concurrent promotions with the same record number use Burns's mutual exclusion algorithm
// (Burns and Lynch, "Bounds on shared memory for mutual exclusion", 1993):
//
// Each promotion writes its record as a claim, lists the tags to find rival promotions, and then decides:
//
//	a rival has committed, or its claim has a lower digest   lose
//	a rival's claim has a higher digest                      wait until it commits or loses
//	there is no rival                                        commit
//
// Each promotion writes before it reads, so of any two, at least one sees the other.
func (l ledger) commit(ctx context.Context, r *Record, key *ecdsa.PrivateKey) (digest string, err error) {
	envelope, digest, err := r.seal(key)
	if err != nil {
		return "", err
	}
	own, subject := slot{alias: r.Alias, number: r.Number, id: idOf(digest)}, l.alias.At(r.To.Digest)
	leased, cancel := context.WithTimeoutCause(ctx, lease/2, fmt.Errorf("another promotion or the registry took longer than %v: %w", lease/2, ErrLost))
	defer cancel()
	if err = subject.Attach(leased, artifactType, envelopeType, envelope, own.tag(Claimed)); err == nil {
		err = l.contend(leased, own)
	}
	// The rest ignores cancellation, which would leave behind a claim, or a record whose tag was not moved.
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), lease/4)
	defer stop()
	if err != nil {
		_ = l.alias.At(own.tag(Claimed)).Tag(ctx, own.tag(Lost)) // otherwise the claim expires
		return "", err
	}
	// Attaching again repairs the referrers index if a rival has overwritten it.
	if err = subject.Attach(ctx, artifactType, envelopeType, envelope, own.tag(Done)); err == nil {
		err = l.point(ctx, r)
	}
	if err != nil {
		return "", fmt.Errorf("%w: record %d may have been written without moving the tag: run the same command again", err, r.Number)
	}
	return digest, nil
}

// contend waits until no concurrent promotion competes for this promotion's record number, and then returns nil.
// own identifies this promotion's record. It returns ErrLost if a competing promotion wins.
func (l ledger) contend(ctx context.Context, own slot) error {
	return retry.Backoff{First: firstPause / 8, Max: lastPause}.Do(ctx, func(int) (again bool, err error) {
		all, err := l.list(ctx)
		if err != nil {
			return false, err
		}
		waits := false
		for _, s := range all {
			if s.number < own.number || s.id == own.id || s.state == Lost {
				continue
			}
			rival, err := l.read(ctx, s)
			switch {
			case s.state == Claimed && (errors.Is(err, ErrRefused) || err == nil && time.Since(rival.When).Abs() > lease):
			case err != nil:
				return false, err
			case s.state == Done || s.id < own.id:
				return false, fmt.Errorf("%v: lost to the concurrent promotion of %v by %.80q: %w", l.alias, rival.To, rival.Who, ErrLost)
			default:
				waits = true
			}
		}
		return waits, nil
	})
}

// point moves the alias's tag to the version that record r promotes. That could undo a later promotion that has
// already moved the tag. point therefore rereads the records afterwards, and moves the tag again if there is a
// newer one.
func (l ledger) point(ctx context.Context, r *Record) error {
	for {
		if err := l.alias.At(r.To.Digest).Tag(ctx, r.Alias); err != nil {
			return err
		}
		_, head, err := l.head(ctx, Mark{})
		if err != nil || head == nil || head.Number <= r.Number {
			return err
		}
		r = &head.Record
	}
}
