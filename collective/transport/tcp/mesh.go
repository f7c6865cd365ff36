package tcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// Mesh implements [transport.Mesh] for one rank in one generation.
type Mesh struct {
	fabric *Fabric
	gen    uint64
	self   int
	host   string
	peers  map[int]transport.Peer // excluding this rank

	neighbors []int       // the peers that this rank connects to when it joins, in ascending order
	tree      *sparseTree // nil if those are all peers

	ctx    context.Context // used for dialing; canceled when the mesh closes
	cancel context.CancelCauseFunc
	done   chan struct{}  // closed when err is set
	full   chan struct{}  // closed when the control connections to all neighbors are established
	work   sync.WaitGroup // control readers and dialers; added to only while err is nil
	ended  chan struct{}  // closed when shutdown is complete
	stop   func() bool    // stops watching the context

	handshakes chan struct{} // semaphore that limits outgoing handshakes
	alarm      alarm         // wakes goroutines that poll lanes when the mesh closes

	over       atomic.Bool // err is set
	near       int         // number of peers on this machine
	spinPolicy spinPolicy

	mu       sync.Mutex
	err      error         // first cause
	present  int           // number of neighbors that have joined
	bonds    map[int]*bond // connections kept from the previous generation and not resumed yet, by peer
	controls map[int]*control
	pairings map[int]*pairing
	lanes    map[laneKey]*lane
	last     map[int]error // last dial error, by peer
}

type laneKey struct{ peer, number int }

func newMesh(f *Fabric, gen uint64, self int, peers []transport.Peer) (*Mesh, error) {
	m := &Mesh{
		fabric: f, gen: gen, self: self,
		peers:      make(map[int]transport.Peer, len(peers)),
		handshakes: make(chan struct{}, maxHandshakes),
		done:       make(chan struct{}), full: make(chan struct{}), ended: make(chan struct{}),
		bonds: map[int]*bond{}, controls: map[int]*control{}, pairings: map[int]*pairing{},
		lanes: map[laneKey]*lane{}, last: map[int]error{},
	}
	found := false
	for _, p := range peers {
		if p.Rank == self {
			found, m.host = true, p.Host
			continue
		}
		m.peers[p.Rank] = p
	}
	if !found || len(m.peers) != len(peers)-1 {
		return nil, fmt.Errorf("generation %d: the list of %d peers must contain rank %d and no duplicate ranks", gen, len(peers), self)
	}
	m.chooseNeighbors(f.dense)
	if len(m.peers) == 0 {
		close(m.full)
	}
	m.near = countLocalPeers(m.peers, m.host, f.Addr())
	m.spinPolicy = f.c.spinPolicy(m.Crowded())
	var err error
	if m.alarm, err = newAlarm(); err != nil {
		return nil, err
	}
	m.ctx, m.cancel = context.WithCancelCause(f.ctx)
	return m, nil
}

// join establishes the control connections to all neighbors. A rank resumes the connections kept from the previous
// generation, dials the remaining lower ranks, and waits for the higher ranks. It dials in descending order, so
// that not all ranks connect to rank 0 at the same time.
func (m *Mesh) join(ctx context.Context) error {
	m.mu.Lock()
	bonds := maps.Clone(m.bonds)
	m.mu.Unlock()
	for rank, b := range bonds {
		m.begin(func() {
			p := m.peers[rank]
			switch {
			case rank > m.self && !m.acceptResume(p, b):
				m.dropBond(b)
			case rank < m.self && !m.resume(p, b):
				m.dropBond(b)
				if m.acquireHandshake(m.ctx) == nil {
					m.dialControl(p)
				}
			}
		})
	}
	m.begin(func() {
		for _, rank := range slices.Backward(m.neighbors) {
			p := m.peers[rank]
			if rank > m.self || bonds[rank] != nil {
				continue
			}
			if m.acquireHandshake(m.ctx) != nil {
				return // the mesh is closed
			}
			m.begin(func() { m.dialControl(p) })
		}
	})
	err := m.await(ctx, m.full)
	if err == nil && m.tree != nil {
		err = m.awaitAll(ctx)
	}
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { m.fail(context.Cause(ctx)) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stop = stop
	if m.err != nil {
		stop()
	}
	return m.err
}

// await blocks until a stage of joining is reached. It fails the mesh if ctx is done first.
func (m *Mesh) await(ctx context.Context, reached <-chan struct{}) error {
	select {
	case <-reached:
		return nil
	case <-m.done:
		return m.Err()
	case <-ctx.Done():
		return m.fail(m.missing(context.Cause(ctx)))
	}
}

// dialControl opens the control connection to a lower rank. The caller must have called acquireHandshake.
func (m *Mesh) dialControl(p transport.Peer) {
	c, err := m.dial(m.ctx, p, controlLane)
	if err != nil {
		m.fail(err)
		return
	}
	if err := m.addControl(p, c, nil); err != nil {
		c.Close()
	}
}

// begin runs work on a goroutine that shutdown waits for. It returns false if the mesh is already closed.
func (m *Mesh) begin(work func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.work.Go(work)
	}
	return m.err == nil
}

// missing returns the error for a generation that some peers did not join. It includes recent dial errors and
// rejections, which are likely causes.
func (m *Mesh) missing(cause error) error {
	m.fabric.mu.Lock()
	turned := m.fabric.lastRejection
	m.fabric.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	e := &transport.JoinError{Generation: m.gen, Err: cause}
	for _, rank := range m.neighbors {
		if m.controls[rank] != nil {
			continue
		}
		e.Missing = append(e.Missing, m.peers[rank])
		if last := m.last[rank]; last != nil {
			e.Err = fmt.Errorf("%w; dialing rank %d: %s", e.Err, rank, reason(last))
		}
	}
	if turned != nil {
		e.Err = fmt.Errorf("%w; %v", e.Err, turned)
	}
	return e
}

// acceptInbound adds an authenticated connection to the mesh. If it returns an error, the caller must close the
// connection.
func (m *Mesh) acceptInbound(g *inbound) error {
	from, number := int(g.hello.from), int(g.hello.lane)
	peer, ok := m.peers[from]
	control := number == controlLane
	mayDial := from > m.self || control && !m.isNeighbor(from)
	if !ok || int(g.hello.to) != m.self || !mayDial || !control && number >= transport.MaxLanes {
		g.script.answer(g.conn, statusRank, m.gen)
		return fmt.Errorf("rank %d of generation %d asks rank %d for lane %d of rank %d", from, m.gen, m.self, number, g.hello.to)
	}
	if err := tune(g.conn.TCPConn, control, m.fabric.c.Silence); err != nil {
		return err
	}
	g.conn.SetDeadline(time.Time{})
	answer := func(s status) error { return g.script.answer(g.conn, s, m.gen) }
	var err error
	if control {
		err = m.addControl(peer, g.conn, answer)
	} else {
		err = m.attach(laneKey{from, number}, g.conn, answer)
	}
	switch {
	case err == errTaken:
		answer(statusRank)
	case err == errCrossed:
		answer(statusCrossed)
		g.conn.Close()
		return nil // not a rejection worth reporting
	case err == errEnded:
		answer(statusStale)
	}
	return err
}

var (
	errTaken = errors.New("the connection already exists")
	errEnded = errors.New("the mesh is closed")
)

// refuse fails the mesh because an authenticated peer is unable to join.
func (m *Mesh) refuse(rank int, why error) {
	if peer, ok := m.peers[rank]; ok {
		m.fail(&transport.PeerError{Rank: rank, Host: peer.Host, Err: why})
	}
}

// Done returns a channel that is closed when the mesh closes or fails.
func (m *Mesh) Done() <-chan struct{} { return m.done }

// Err returns the reason that the mesh closed, or nil if it is still open.
func (m *Mesh) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Close closes the mesh, notifies the peers, and waits for the shutdown to complete.
func (m *Mesh) Close(cause error) error {
	if cause == nil {
		cause = transport.ErrClosed
	}
	m.fail(cause)
	<-m.ended
	return nil
}

// fail starts shutting down the mesh with cause, unless it is already closed. It returns the first cause.
func (m *Mesh) fail(cause error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err = cause
		m.over.Store(true)
		close(m.done)
		m.cancel(cause)
		go m.end(cause) // joined by Close
	}
	return m.err
}

// causeTimeout is how long a broken lane waits for the control connection to report the cause.
const causeTimeout = 100 * time.Millisecond

// lost fails the mesh because a data connection to peer broke. It first waits briefly for a message on the control
// connection, which may report that the peer aborted and which rank is at fault. If the peer has left cleanly
// instead, lost returns an error but leaves the mesh open.
func (m *Mesh) lost(peer transport.Peer, why error) error {
	m.mu.Lock()
	err, control := m.err, m.controls[peer.Rank]
	m.mu.Unlock()
	if err != nil {
		return err
	}
	control.laneBroke.Store(true)
	timer := time.NewTimer(causeTimeout)
	defer timer.Stop()
	select {
	case <-m.done:
		return m.Err()
	case <-control.left:
		return m.departed(peer)
	case <-timer.C:
		why = fmt.Errorf("%w: %s", transport.ErrLost, reason(why))
	}
	return m.fail(&transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: why})
}

// departed returns the error for a call that needs a peer that has left cleanly. The mesh stays open, because other
// calls may not need that peer.
func (m *Mesh) departed(peer transport.Peer) error {
	return &transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: fmt.Errorf(
		"%w: it has left generation %d", transport.ErrLost, m.gen)}
}

// end shuts down the mesh. It interrupts this rank's calls, notifies the peers, and waits for their responses. It
// then closes the connections or keeps them for the next generation (see bond).
func (m *Mesh) end(cause error) {
	m.mu.Lock()
	controls := slices.Collect(maps.Values(m.controls))
	lanes := maps.Clone(m.lanes)
	stop := m.stop
	for _, b := range m.bonds {
		b.close()
	}
	m.mu.Unlock()

	m.alarm.ring()
	for _, l := range lanes {
		l.interrupt()
	}
	if stop != nil {
		stop()
	}
	if cause != errKilled {
		m.notifyPeers(controls, cause)
	}
	sockets := map[int]map[int]socket{}
	for key, l := range lanes {
		if sockets[key.peer] == nil {
			sockets[key.peer] = map[int]socket{}
		}
		sockets[key.peer][key.number] = l.detach()
	}
	m.alarm.close()
	until := time.Now().Add(m.fabric.c.Linger)
	for _, c := range controls {
		if cause == errKilled || cause == transport.ErrClosed || m.sendTotals(c, sockets[c.peer.Rank]) != nil {
			c.conn.Close()
		} else {
			c.conn.SetReadDeadline(until)
		}
	}
	m.work.Wait()
	var bound sync.WaitGroup
	for _, c := range controls {
		if c.rest == nil {
			c.conn.Close()
			continue
		}
		bound.Go(func() { m.fabric.keep(c.peer.Addr, m.bind(c, sockets[c.peer.Rank], until)) })
	}
	bound.Wait()
	for _, left := range sockets {
		for _, s := range left {
			s.close()
		}
	}
	m.fabric.forget(m)
	close(m.ended)
}

// reason returns the message of a network error without the operation and addresses.
func reason(err error) string {
	var op *net.OpError
	for errors.As(err, &op) {
		err = op.Err
	}
	var call *os.SyscallError
	if errors.As(err, &call) {
		err = call.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the peer closed it"
	}
	return err.Error()
}
