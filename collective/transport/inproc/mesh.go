package inproc

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/collective/transport"
)

// Mesh implements [transport.Mesh] for one rank in one generation.
type Mesh struct {
	fabric *Fabric
	gen    uint64
	self   int
	peers  []transport.Peer
	met    map[int]*Mesh // peers by rank; guarded by the network's lock, immutable once joined
	stop   func() bool   // stops watching the context

	dead atomic.Bool // err is set; read by pipes under their own lock
	done chan struct{}

	mu    sync.Mutex
	err   error // first cause
	conns map[lane]*conn
	cells map[int]*cell  // this rank's parts of boards, by lane
	board map[int]*board // by lane
}

type lane struct{ peer, lane int }

func newMesh(f *Fabric, gen uint64, self int, peers []transport.Peer) *Mesh {
	return &Mesh{
		fabric: f, gen: gen, self: self, peers: peers,
		met:   make(map[int]*Mesh, len(peers)),
		done:  make(chan struct{}),
		conns: map[lane]*conn{},
		cells: map[int]*cell{},
		board: map[int]*board{},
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

// Conn returns the connection to peer on the given lane.
func (m *Mesh) Conn(peer, number int) (transport.Conn, error) {
	other := m.met[peer]
	if other == nil {
		return nil, fmt.Errorf("rank %d requested a lane to rank %d, which is not its peer in generation %d", m.self, peer, m.gen)
	}
	if number < 0 || number >= transport.MaxLanes {
		return nil, fmt.Errorf("lane %d to rank %d: lanes are numbered from 0 to %d", number, peer, transport.MaxLanes-1)
	}
	c, err := m.conn(other, number)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// conn returns this rank's connection to the peer mesh other on the given lane number, creating it if necessary.
// The lower rank's connection owns the two pipes, and the higher rank's connection shares them.
func (m *Mesh) conn(other *Mesh, number int) (*conn, error) {
	key := lane{other.self, number}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return nil, m.err
	}
	if c := m.conns[key]; c != nil {
		return c, nil
	}
	out, in := newPipe(m, other), newPipe(other, m)
	if m.self > other.self {
		lower := other.lower(m, number)
		out, in = lower.in, lower.out
	}
	c := &conn{out: out, in: in}
	m.conns[key] = c
	return c, nil
}

// lower returns m's connection to the higher-ranked mesh other on the given lane number, creating it if necessary.
// The higher rank calls it to share that connection's pipes. Unlike Mesh.conn, it works even after m has closed, so
// that the frames that m sent earlier can still be received.
func (m *Mesh) lower(other *Mesh, number int) *conn {
	key := lane{other.self, number}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.conns[key]
	if c == nil {
		c = &conn{out: newPipe(m, other), in: newPipe(other, m)}
		m.conns[key] = c
	}
	return c
}

// Close closes the mesh and notifies the peers.
func (m *Mesh) Close(cause error) error {
	if cause == nil {
		cause = transport.ErrClosed
	}
	m.fail(cause)
	if m.stop != nil {
		m.stop()
	}
	n := m.fabric.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if m.fabric.meshes[m.gen] == m {
		delete(m.fabric.meshes, m.gen)
		n.changed.Broadcast()
	}
	return nil
}

// fail closes the mesh with cause unless it is already closed, and notifies the peers. It returns the first cause.
func (m *Mesh) fail(cause error) error {
	if !m.failLocally(cause) {
		return m.Err()
	}
	for _, other := range m.others() {
		switch cause {
		case errKilled:
			other.fail(&transport.PeerError{Rank: m.self, Host: other.host(m.self), Err: transport.ErrLost})
		case transport.ErrClosed:
			other.wake() // calls that wait for this rank's data see that it has left
		default:
			other.failLocally(transport.Abort(m.self, cause))
		}
	}
	return cause
}

// failLocally closes the mesh without notifying the peers. It reports whether the mesh was still open.
func (m *Mesh) failLocally(cause error) bool {
	m.mu.Lock()
	first := m.err == nil
	if first {
		m.err = cause
		m.dead.Store(true)
		close(m.done)
	}
	m.mu.Unlock()
	if !first {
		return false
	}
	m.wake()
	n := m.fabric.net
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed.Broadcast()
	return true
}

// wake makes all calls blocked on the mesh's lanes and boards recheck the state of both ends.
func (m *Mesh) wake() {
	m.mu.Lock()
	conns := slices.Collect(maps.Values(m.conns))
	cells := slices.Collect(maps.Values(m.cells))
	for _, b := range m.board {
		cells = slices.AppendSeq(cells, maps.Values(b.cells))
	}
	m.mu.Unlock()
	for _, c := range cells {
		c.wake()
	}
	for _, c := range conns {
		c.in.wake()
		c.out.wake()
	}
}

// others returns the meshes of the peers that have joined so far.
func (m *Mesh) others() []*Mesh {
	n := m.fabric.net
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []*Mesh
	for _, p := range m.peers {
		if p.Rank == m.self {
			continue // the address may have been reused by another fabric
		}
		other := m.met[p.Rank]
		if f := n.fabrics[p.Addr]; other == nil && f != nil {
			other = f.meshes[m.gen]
		}
		if other != nil {
			found = append(found, other)
		}
	}
	return found
}

// gone returns the error that other ranks get when they try to communicate with m after it has closed. p identifies
// m's rank.
func (m *Mesh) gone(p transport.Peer) error {
	switch why := m.Err(); why {
	case errKilled:
		return &transport.PeerError{Rank: p.Rank, Host: p.Host, Err: transport.ErrLost}
	case transport.ErrClosed:
		return &transport.PeerError{Rank: p.Rank, Host: p.Host, Err: fmt.Errorf(
			"%w: it has left generation %d", transport.ErrLost, m.gen)}
	default:
		return transport.Abort(m.self, why)
	}
}

// lost returns the error for a transfer between m and peer after either mesh has closed. If peer has closed, m may
// not have been notified yet.
func (m *Mesh) lost(peer *Mesh) error {
	if err := m.Err(); err != nil {
		return err
	}
	why := peer.gone(transport.Peer{Rank: peer.self, Host: m.host(peer.self)})
	if abort, ok := why.(*transport.AbortError); ok {
		m.failLocally(abort) // peer notifies the other ranks
		return m.Err()
	}
	if peer.Err() == transport.ErrClosed {
		return why // the mesh stays open, because other calls may not need that peer
	}
	return m.fail(why)
}

func (m *Mesh) host(rank int) string {
	for _, p := range m.peers {
		if p.Rank == rank {
			return p.Host
		}
	}
	return ""
}
