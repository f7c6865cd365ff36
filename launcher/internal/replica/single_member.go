//go:build !train

package replica

import (
	"context"
	"sync"
)

// singleMember is a group with one member. It only serializes access to the state machine.
type singleMember struct {
	mu      sync.Mutex
	machine Machine
	index   uint64
	closed  bool
}

func (a *singleMember) propose(ctx context.Context, entry []byte) (any, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil, ErrClosed
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	a.index++
	return a.machine.Apply(a.index, entry), nil
}

func (a *singleMember) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
}
