package view

import (
	"context"
	"sync"
	"time"
)

// Extend asks for more time for a [View] that is doing slow work which is known to be making progress, such as an
// upload. For at least d from now, the view is canceled neither by the timeout for its current method call nor by
// the timeout at the end of the job. ctx must be the context that was passed to that method.
func Extend(ctx context.Context, d time.Duration) {
	if l, ok := ctx.Value(extensionKey{}).(*extension); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.denied {
			l.until = time.Now().Add(d)
		}
	}
}

// Hurry revokes the extra time that views requested with [Extend], and makes later requests ineffective, so that
// the end of the job does not wait for them.
func (s *Set) Hurry() {
	if s == nil {
		return
	}
	for _, f := range s.feeds {
		f.extension.mu.Lock()
		f.extension.until, f.extension.denied = time.Now(), true
		f.extension.mu.Unlock()
	}
}

// An extension holds the deadline that a view most recently requested with Extend.
type extension struct {
	mu     sync.Mutex
	until  time.Time
	denied bool
}

type extensionKey struct{}

// end returns the deadline that the view last requested with Extend, or the zero time if it has not.
func (l *extension) end() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

// within returns a context that is canceled with cause after d, or at the extended deadline if that is later.
func (l *extension) within(parent context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithValue(parent, extensionKey{}, l))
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
