// Package awake provides suspend-aware timeouts. They count only the time during which this process runs, so a
// stopped process or a paused machine does not cause spurious timeouts when it resumes.
package awake

import (
	"context"
	"sync"
	"time"
)

// slice is the longest interval that a Timer waits at a time. A suspension of the process therefore counts for at
// most this much of a timeout.
const slice = time.Second

// A Timer calls a function after a timeout, unless it is stopped first.
type Timer struct {
	mu      sync.Mutex
	left    time.Duration
	timer   *time.Timer
	stopped bool
}

// AfterFunc calls f in its own goroutine after this process has run for d. A suspension of any length counts as at
// most one second.
func AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{left: d}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(min(d, slice), func() { t.tick(f) })
	return t
}

func (t *Timer) tick(f func()) {
	t.mu.Lock()
	t.left -= slice
	over := t.left <= 0 && !t.stopped
	if t.left > 0 && !t.stopped {
		t.timer.Reset(min(t.left, slice))
	}
	t.mu.Unlock()
	if over {
		f()
	}
}

// Stop prevents the call of the function, unless the call has already started.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.timer.Stop()
}

// After returns a channel that is closed after this process has run for d.
func After(d time.Duration) <-chan struct{} {
	over := make(chan struct{})
	AfterFunc(d, func() { close(over) })
	return over
}

// WithTimeoutCause returns a context that is canceled with cause after this process has run for d.
func WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	t := AfterFunc(d, func() { end(cause) })
	return ctx, func() { t.Stop(); end(context.Canceled) }
}
