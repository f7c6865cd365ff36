package view

import (
	"context"
	"sync"
	"time"
)

// Extend gives a view at least so long from now, beyond the bounds on its call and on the end of the job.
// It is for work that is known to go on, such as an upload. ctx is the call's.
func Extend(ctx context.Context, d time.Duration) {
	if l, ok := ctx.Value(leewayKey{}).(*leeway); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.denied {
			l.until = time.Now().Add(d)
		}
	}
}

// Hurry has the end of the job no longer wait for views that have asked for more time.
func (s *Set) Hurry() {
	if s == nil {
		return
	}
	for _, f := range s.feeds {
		f.leeway.mu.Lock()
		f.leeway.until, f.leeway.denied = time.Now(), true
		f.leeway.mu.Unlock()
	}
}

// leeway is the time that a view has asked for last.
type leeway struct {
	mu     sync.Mutex
	until  time.Time
	denied bool
}

type leewayKey struct{}

// end is until when the view has time.
func (l *leeway) end() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

// within is a context that ends with cause after d, or later where the view has asked for that.
func (l *leeway) within(parent context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithValue(parent, leewayKey{}, l))
	var check func()
	check = func() {
		if left := time.Until(l.end()); left > 0 && ctx.Err() == nil {
			time.AfterFunc(min(left, gatherFor), check)
		} else {
			cancel(cause)
		}
	}
	timer := time.AfterFunc(d, check)
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}
