package reach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// stopWithin is how long a node may take to end its agent. The node itself allows it less.
const stopWithin = 5 * time.Second

// Remote is a job agent that a node runs for node 0.
type Remote struct {
	link    *link
	ready   chan struct{}
	isReady func() // closes ready
	ended   chan struct{}
	err     error // set before ended is closed
	closing atomic.Bool
}

// Start returns when a node runs a job agent with a configuration. It waits for a node that is away.
func (l *Lobby) Start(ctx context.Context, name string, config []byte) (*Remote, error) {
	index, err := strconv.Atoi(strings.TrimPrefix(name, "node-"))
	if err != nil {
		return nil, fmt.Errorf("%s: is none of the job's nodes", name)
	}
	r := &Remote{ready: make(chan struct{}), ended: make(chan struct{})}
	r.isReady = sync.OnceFunc(func() { close(r.ready) })
	err = l.until(ctx, func() bool {
		if g := l.nodes[index]; g.idle() {
			g.agent, r.link = r, g.link
		}
		return r.link != nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: it has left again: %w", name, err)
	}
	r.link.send(message{Kind: kindStart, Letter: config})
	select {
	case <-r.ready:
		return r, nil
	case <-r.ended:
		return nil, cmp.Or(r.err, errors.New("its agent has ended"))
	case <-ctx.Done():
		_ = r.Close() // never fails
		return nil, fmt.Errorf("%s: %w", name, context.Cause(ctx))
	}
}

// lose notes that a node's agent has ended, if it has one.
func (g *guest) lose(why error) {
	r := g.agent
	if r == nil {
		return
	}
	g.agent = nil
	if !r.closing.Load() {
		r.err = why
	}
	close(r.ended)
}

// Ended is closed when the agent has ended, or its node is gone.
func (r *Remote) Ended() <-chan struct{} { return r.ended }

// Err says why it has ended: nil where Close ended it, or it hasn't.
func (r *Remote) Err() error {
	select {
	case <-r.ended:
		return r.err
	default:
		return nil
	}
}

// Close ends the agent, and waits for that. It hangs up on a node that doesn't obey.
func (r *Remote) Close() error {
	select {
	case <-r.ended:
		return nil // the node may run another by now
	default:
	}
	r.closing.Store(true)
	late := time.AfterFunc(stopWithin, func() { _ = r.link.Close() }) // which ends it here
	defer late.Stop()
	r.link.send(message{Kind: kindStop})
	<-r.ended
	return nil
}
