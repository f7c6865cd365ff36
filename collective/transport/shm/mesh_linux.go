package shm

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
)

// Mesh implements [transport.Mesh] and [transport.Window] for one rank in one generation.
type Mesh struct {
	fabric *Fabric
	inner  *tcp.Mesh
	arena  *arena // nil if shared memory is not available
	gen    uint64
	epoch  uint64 // gen<<32, the upper half of the clock values
	self   int

	why      string       // why memory is not shared; empty if it is
	sharing  []int        // ranks that share memory
	ranks    []*localPeer // by rank, including this one; nil for ranks that do not share memory
	index    int          // index of this rank in sharing
	crowded  bool         // more ranks share memory than there are cores
	together bool         // some local peers are in this process

	ended atomic.Bool
	watch sync.WaitGroup

	mu     sync.Mutex
	boards [transport.MaxLanes]*board
	lanes  map[laneKey]*lane
}

var (
	_ transport.Window = (*Mesh)(nil)
	_ transport.Waiter = (*Mesh)(nil)
	_ transport.Flow   = (*lane)(nil)
)

// A localPeer is a rank on this host whose memory is mapped.
type localPeer struct {
	transport.Peer
	*memory
	index int // index in Mesh.sharing
	*ringer
}

// start launches a goroutine that wakes all blocked calls when the TCP mesh closes.
func (m *Mesh) start() {
	m.watch.Go(func() {
		<-m.inner.Done()
		m.ended.Store(true)
		m.wakeAll()
	})
}

// Conn returns the connection to peer on the given lane. Lanes from [transport.QuietLane] up always use TCP,
// because waiting on a ring buffer occupies a thread.
func (m *Mesh) Conn(peer, number int) (transport.Conn, error) {
	if near := m.near(peer); near != nil && peer != m.self && number >= 0 && number < transport.QuietLane {
		return m.lane(near, number)
	}
	return m.inner.Conn(peer, number)
}

func (m *Mesh) near(rank int) *localPeer {
	if rank < 0 || rank >= len(m.ranks) {
		return nil
	}
	return m.ranks[rank]
}

// Sharing returns the ranks that share memory with this rank, including itself.
func (m *Mesh) Sharing() []int { return m.sharing }

// Shared reports whether the ranks on this host share memory, and if not, why.
func (m *Mesh) Shared() (ok bool, why string) { return m.why == "", m.why }

// Alloc calls [Fabric.Alloc].
func (m *Mesh) Alloc(bytes int) ([]byte, error) { return m.fabric.Alloc(bytes) }

// Free calls [Fabric.Free].
func (m *Mesh) Free(p []byte) error { return m.fabric.Free(p) }

// Place returns the location of p in this rank's shared memory.
func (m *Mesh) Place(p []byte) (at uint64, ok bool) {
	if m.arena == nil {
		return 0, false
	}
	_, at, ok = m.arena.place(p)
	return at, ok
}

// Memory returns n bytes of the shared memory of a rank on this host. The slice is valid until the fabric joins its
// next mesh.
func (m *Mesh) Memory(rank int, at uint64, n int) ([]byte, error) {
	near := m.near(rank)
	if near == nil {
		return nil, fmt.Errorf("rank %d does not share memory with rank %d in generation %d", rank, m.self, m.gen)
	}
	if !near.holds(at, n) {
		return nil, fmt.Errorf("rank %d has no allocation of %d bytes at %d", rank, n, at)
	}
	return near.bytes(at, n)[:n:n], nil
}

// Done returns a channel that is closed when the mesh closes or fails.
func (m *Mesh) Done() <-chan struct{} { return m.inner.Done() }

// Err returns the reason that the mesh closed, or nil if it is still open.
func (m *Mesh) Err() error { return m.inner.Err() }

// Close closes the mesh and notifies the peers.
func (m *Mesh) Close(cause error) error {
	if cause == nil && m.arena != nil && m.inner.Err() == nil {
		m.leave()
	}
	err := m.inner.Close(cause)
	m.watch.Wait()
	return err
}

// leave tells the local peers that this rank will send nothing more, and wakes them.
func (m *Mesh) leave() {
	m.arena.head().left.Store(m.gen)
	m.mu.Lock()
	defer m.mu.Unlock()
	for lane, b := range m.boards {
		for tick := range uint32(2) {
			if b != nil {
				l := m.arena.line(lane, tick)
				notify(&l.sleep)
			}
		}
	}
	for _, l := range m.lanes {
		l.notify(&l.ours.drain)
		l.notify(&l.ours.space)
	}
}
