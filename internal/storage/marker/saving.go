package marker

import (
	"context"
	"crypto/rand"
	"maps"
	"time"
)

// A saving marker is a lease. Its holder renews it, and a reader only checks whether its time has changed, so their
// clocks need not agree.
const (
	savingPrefix   = ".saving-"
	renewEvery     = 2 * time.Second
	expiresAfter   = 10 * time.Second
	pollEvery      = 250 * time.Millisecond
	requestTimeout = 5 * time.Second
)

// HoldSaving announces that this process may still publish a checkpoint, until done is closed. It ignores errors,
// because the checkpoint doesn't depend on the marker.
func (s Set) HoldSaving(done <-chan struct{}) {
	name := savingPrefix + rand.Text()
	try := func(request func(context.Context, string) error) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		_ = request(ctx, name)
	}
	defer try(s.remove)
	for {
		try(s.touch)
		select {
		case <-time.After(renewEvery):
		case <-done:
			return
		}
	}
}

// AwaitSaved returns when no process is in HoldSaving, and removes the markers of killed processes. If it has to
// wait, it first calls waiting.
func (s Set) AwaitSaved(ctx context.Context, waiting func()) error {
	first, cancel := context.WithTimeout(ctx, requestTimeout)
	held, err := s.list(first, savingPrefix)
	cancel()
	if err != nil || len(held) == 0 {
		return err
	}
	waiting()
	for changed := time.Now(); len(held) > 0 && time.Since(changed) < expiresAfter; {
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		now, err := s.list(ctx, savingPrefix)
		if err != nil {
			return err
		}
		if !maps.EqualFunc(held, now, time.Time.Equal) {
			held, changed = now, time.Now()
		}
	}
	for name := range held {
		_ = s.remove(ctx, name) // on failure, the next job waits for it to expire again
	}
	return nil
}
