//go:build !train

package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/gorun-ml/gorun/internal/net/pinned"
)

var (
	// ErrNotLeader means that this member is not the leader. The operation had no effect.
	ErrNotLeader = errors.New("this member is not the leader")
	// ErrLost means that the outcome of the operation is unknown. It may have taken effect, or may do so later.
	ErrLost = errors.New("the outcome of the operation is unknown")
	// ErrClosed means that the member is closed. The operation had no effect.
	ErrClosed = errors.New("this member is closed")
)

// A Group is one member's handle on a replicated state machine. It is safe for concurrent use.
type Group struct {
	self  string
	addr  string
	alone *singleMember // set if there are no peers, in which case Raft is not used
	terms *terms

	raft   *raft.Raft
	log    *raft.InmemStore
	wire   *transport
	stream *stream
	room   chan struct{} // one token per pending proposal

	mu       sync.Mutex
	closed   bool
	calls    sync.WaitGroup // calls that are waiting for Raft
	over     chan struct{}  // closed when shutdown is complete
	follower sync.WaitGroup // the follow goroutine
}

// Start starts a member. If a majority is running, the first leader is elected within about 0.3 s. A member without
// a listener is the leader immediately.
func Start(cfg Config) (*Group, error) {
	if err := cfg.check(); err != nil {
		if cfg.Listener != nil {
			_ = cfg.Listener.Close() // the configuration error takes precedence
		}
		return nil, err
	}
	g := &Group{self: cfg.Self, addr: cfg.Members[cfg.Self], terms: newTerms(), over: make(chan struct{})}
	if cfg.Listener == nil {
		g.alone = &singleMember{machine: cfg.Machine}
		g.terms.begin(g.terms.announce())
		return g, nil
	}
	logger := cfg.logger()
	if g.addr == "" {
		g.addr = cfg.Listener.Addr().String()
	}
	g.room = make(chan struct{}, maxProposals)
	g.stream = newStream(cfg.Listener, g.addr, pinned.New(cfg.Seed, protocol), rejectionLogger(logger))
	g.stream.route = cfg.route
	g.wire = newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger: logger, Stream: g.stream, MaxPool: 2, Timeout: rpcTimeout, MsgpackUseNewTimeFormat: true,
		// Disable pipelining. Each batch already includes all entries that arrived in the meantime, and with
		// pipelining Raft counts a broken connection as contact with the follower.
		MaxRPCsInFlight: 1,
	}))
	notify := make(chan bool, 1)
	if err := g.startRaft(cfg, logger, notify); err != nil {
		g.stream.cutOff()
		g.closeWire()
		return nil, fmt.Errorf("member %s: %w", cfg.Self, err)
	}
	g.follower.Go(func() { g.follow(notify) })
	return g, nil
}

func (g *Group) startRaft(cfg Config, logger hclog.Logger, notify chan<- bool) error {
	config, snaps := cfg.raft(logger, notify), &snapshots{}
	g.log = raft.NewInmemStore()
	if len(cfg.Members) > 0 {
		var first raft.Configuration
		for _, name := range slices.Sorted(maps.Keys(cfg.Members)) { // same order on all members
			first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(cfg.Members[name])})
		}
		if err := raft.BootstrapCluster(config, g.log, g.log, snaps, g.wire, first); err != nil {
			return err
		}
	}
	var err error
	g.raft, err = raft.NewRaft(config, applier{cfg.Machine}, g.log, g.log, snaps, g.wire)
	return err
}

// rejectionLogger returns a function that logs rejected connections, at most once per minute.
func rejectionLogger(logger hclog.Logger) func(net.Addr, error) {
	var mu sync.Mutex
	var last time.Time
	return func(addr net.Addr, why error) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); last.IsZero() || now.Sub(last) >= time.Minute {
			last = now
			logger.Warn("rejected an unauthenticated peer", "address", addr.String(), "error", why)
		}
	}
}

// follow starts and ends leadership terms as Raft reports them on notify, and triggers timely checks for a dead
// leader. It runs until the group is closed. Raft blocks until each notification is received.
func (g *Group) follow(notify <-chan bool) {
	tick := time.NewTicker(minHeartbeat)
	defer tick.Stop()
	w := newWatch(time.Now())
	for {
		select {
		case now := <-tick.C:
			if g.raft.State() == raft.Follower && w.due(now, g.raft.LastContact()) {
				checkLeader(g.raft)
			}
		case leads := <-notify:
			if !leads {
				g.wire.setRetrying(false)
				g.terms.over(ErrNotLeader)
				continue
			}
			g.wire.beginTerm()
			number := g.terms.announce()
			if g.enter() {
				go func() {
					defer g.calls.Done()
					if g.barrier() {
						g.terms.begin(number)
					}
				}()
			}
		case <-g.over:
			return
		}
	}
}

// barrier waits until this member has applied all entries from earlier terms. It returns false if this member loses
// leadership.
func (g *Group) barrier() bool {
	retry := time.NewTicker(10 * time.Millisecond)
	defer retry.Stop()
	for {
		err := g.raft.Barrier(0).Error()
		if err != raft.ErrLeadershipTransferInProgress { // a transfer from an earlier term, which ends soon
			return err == nil
		}
		<-retry.C
	}
}

// enter registers a call that waits for Raft. It returns false if the group is closed. Otherwise the caller must
// call g.calls.Done.
func (g *Group) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.calls.Add(1)
	}
	return !g.closed
}

// Propose appends an entry to the log. Once a majority has stored the entry, it returns the result of this member's
// Machine.Apply. It returns ErrNotLeader if this member is not the leader. After ErrLost, the entry may have been
// applied on all members, may be applied later, or may never be applied.
//
// The entry must be at most 1 MiB, and the group takes ownership of it. Entries from one goroutine are applied in
// the order of the calls. Concurrent calls are allowed and add little latency.
func (g *Group) Propose(ctx context.Context, entry []byte) (any, error) {
	if err := checkSize("entry", len(entry), maxEntry); err != nil {
		return nil, err
	}
	if g.alone != nil {
		return g.alone.propose(ctx, entry)
	}
	if ctx.Err() != nil { // otherwise the select below could still acquire a token
		return nil, context.Cause(ctx)
	}
	if !g.enter() {
		return nil, ErrClosed
	}
	select {
	case g.room <- struct{}{}:
	case <-ctx.Done():
		g.calls.Done()
		return nil, context.Cause(ctx)
	}
	var result any
	err := g.await(ctx, func() error {
		defer func() { <-g.room }()
		f := g.raft.Apply(entry, 0)
		err := f.Error()
		if err == nil {
			result = f.Response()
		}
		return err
	})
	if err != nil {
		return nil, err // the call may still write result, so don't read it
	}
	return result, nil
}

// call runs f, which waits for Raft, and returns when f returns or ctx is done.
func (g *Group) call(ctx context.Context, f func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if !g.enter() {
		return ErrClosed
	}
	return g.await(ctx, f)
}

// await runs f, which waits for Raft, in a new goroutine, and returns when f returns or ctx is done. Unlike call,
// it always runs f, and the caller must already have called enter.
func (g *Group) await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() {
		defer g.calls.Done()
		done <- translateError(f())
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrLost, context.Cause(ctx))
	}
}

// translateError maps a Raft error to this package's errors.
func translateError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipLost):
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	return err
}

// Lead blocks until this member is the leader and has applied all earlier entries. It returns a context for the
// term, which is canceled when the member loses leadership. That happens at most 0.65 s after the member is
// partitioned from the majority. If the process was suspended for longer, the context is canceled when it resumes,
// and the other members reject its proposals.
func (g *Group) Lead(ctx context.Context) (term context.Context, err error) {
	return g.terms.wait(ctx)
}

// Leader returns the name of the leader as known to this member, or "" if there is none.
func (g *Group) Leader() string {
	if g.alone != nil {
		return g.self
	}
	_, id := g.raft.LeaderWithID()
	return string(id)
}

// Members returns the addresses of all members by name, as known to this member.
func (g *Group) Members() map[string]string {
	members := map[string]string{}
	if g.alone != nil {
		members[g.self] = g.addr
		return members
	}
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		members[string(s.ID)] = string(s.Address)
	}
	return members
}

// Voters returns the sorted names of the members that count toward the quorum.
func (g *Group) Voters() (names []string) {
	if g.alone != nil {
		return []string{g.self}
	}
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			names = append(names, string(s.ID))
		}
	}
	slices.Sort(names)
	return names
}

// Close shuts down this member. To the other members this looks like a crash, so a leader should call Transfer
// first, and a member that will not return should be removed. Pending calls return ErrLost or ErrClosed. Close
// takes at most 0.7 s, plus the time that the Machine needs to finish its work.
func (g *Group) Close() error {
	g.mu.Lock()
	first := !g.closed
	g.closed = true
	g.mu.Unlock()
	if !first {
		<-g.over
		return nil
	}
	g.terms.close(ErrClosed)
	if g.alone != nil {
		g.alone.close()
		close(g.over)
		return nil
	}
	// On shutdown Raft drops unapplied entries, and callers waiting for them would block forever. So disconnect
	// first, which makes the leader lose its lease and fail those calls.
	g.stream.cutOff()
	g.wire.stopRetrying()
	g.calls.Wait()
	err := g.raft.Shutdown().Error()
	g.closeWire()
	close(g.over)
	g.follower.Wait()
	return err
}

// closeWire closes Raft's transport. The member's connections must already have been closed with stream.cutOff.
func (g *Group) closeWire() {
	_ = g.wire.Close()
	g.wire.CloseStreams()
	g.stream.join()
}
