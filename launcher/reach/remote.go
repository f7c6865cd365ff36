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

	"github.com/gorun-ml/gorun/internal/net/keepalive"
	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// startWithin is how long a node may take to start its agent.
const startWithin = time.Minute

// stopWithin is how long a node may take to stop its agent. The node's own timeout for the agent is shorter.
const stopWithin = 5 * time.Second

// A Remote is node 0's handle on a job agent that another node runs.
type Remote struct {
	link    *link
	ready   chan struct{}
	isReady func() // closes ready
	ended   chan struct{}
	err     error // set before ended is closed
	closing atomic.Bool
}

// Start starts a job agent with the given configuration on the named node, and returns once the agent is ready. If
// the node is disconnected, Start waits for it, for up to startWithin.
func (l *Lobby) Start(ctx context.Context, name string, config []byte) (*Remote, error) {
	index, err := strconv.Atoi(strings.TrimPrefix(name, "node-"))
	if err != nil {
		return nil, fmt.Errorf("%s: not one of the job's nodes", name)
	}
	ctx, cancel := awake.WithTimeoutCause(ctx, startWithin, fmt.Errorf("no response from its agent within %v", startWithin))
	defer cancel()
	r := &Remote{ready: make(chan struct{}), ended: make(chan struct{})}
	r.isReady = sync.OnceFunc(func() { close(r.ready) })
	err = l.until(ctx, func() bool {
		if g := l.nodes[index]; g.idle() {
			g.agent, r.link = r, g.link
		}
		return r.link != nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: the node has disconnected: %w", name, err)
	}
	keepalive.Set(r.link.Conn, keepalive.Long)
	r.link.send(message{Kind: kindStart, Letter: config})
	select {
	case <-r.ready:
		return r, nil
	case <-r.ended:
		return nil, cmp.Or(r.err, errors.New("its agent has exited"))
	case <-ctx.Done():
		_ = r.Close() // never fails
		return nil, fmt.Errorf("%s: %w", name, context.Cause(ctx))
	}
}

// lose records that the node's agent, if any, has exited.
func (g *connectedNode) lose(why error) {
	r := g.agent
	if r == nil {
		return
	}
	g.agent = nil
	keepalive.Set(g.Conn, keepalive.Short)
	if !r.closing.Load() {
		r.err = why
	}
	close(r.ended)
}

// Ended returns a channel that is closed when the agent has exited or its node has disconnected.
func (r *Remote) Ended() <-chan struct{} { return r.ended }

// Err returns why the agent exited. It returns nil if Close stopped the agent or if the agent is still running.
func (r *Remote) Err() error {
	select {
	case <-r.ended:
		return r.err
	default:
		return nil
	}
}

// Close stops the agent and waits for it to exit. If the node doesn't respond in time, Close disconnects it.
func (r *Remote) Close() error {
	select {
	case <-r.ended:
		return nil // the node may be running another agent by now
	default:
	}
	r.closing.Store(true)
	late := time.AfterFunc(stopWithin, func() { _ = r.link.Close() }) // closing the link also closes r.ended
	defer late.Stop()
	r.link.send(message{Kind: kindStop})
	<-r.ended
	return nil
}
