//go:build !train

package replica

import (
	"context"
	"sync"
)

// terms tracks the successive periods in which this member is the leader.
type terms struct {
	mu      sync.Mutex
	number  int             // number of the newest term that has begun or been announced
	now     context.Context // context of the current term; nil while this member is not the leader
	end     context.CancelCauseFunc
	changed chan struct{} // closed when a term begins or terms is closed
	err     error         // why terms was closed
}

func newTerms() *terms { return &terms{changed: make(chan struct{})} }

// announce reserves and returns the number of this member's next leadership term. Call it when Raft reports that
// the member has been elected. A later call to t.begin starts the term, unless t.over has canceled it in between.
func (t *terms) announce() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.number++
	return t.number
}

// begin starts the leadership term with the given number, which t.announce reserved. It does nothing if this member
// has lost leadership in between.
func (t *terms) begin(number int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if number != t.number || t.err != nil {
		return
	}
	t.now, t.end = context.WithCancelCause(context.Background())
	close(t.changed)
	t.changed = make(chan struct{})
}

// over records that this member is not the leader. It cancels the current term's context with cause, and any term
// that is reserved but has not begun.
func (t *terms) over(cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.number++
	if t.now != nil {
		t.end(cause)
		t.now = nil
	}
}

// close ends the current term and wakes all waiters.
func (t *terms) close(cause error) {
	t.over(cause)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = cause
		close(t.changed)
	}
}

// wait blocks until this member is the leader, and returns the context of its leadership term.
func (t *terms) wait(ctx context.Context) (context.Context, error) {
	for {
		t.mu.Lock()
		now, changed, err := t.now, t.changed, t.err
		t.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if now != nil {
			return now, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// present returns the context of this member's current leadership term, or nil if it is not the leader.
func (t *terms) present() context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}
