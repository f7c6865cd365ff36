package tcp

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A lane is one data connection to a peer. Blocking calls use the runtime's network poller until the lane is first
// used as a transport.Flow. From then on, all calls use a raw descriptor.
type lane struct {
	mesh   *Mesh
	peer   transport.Peer
	number int
	ready  chan struct{} // closed when the socket is connected
	socket

	blocking sync.RWMutex // read-locked by blocking calls on conn
	taken    atomic.Bool  // fd is set
	use      sync.RWMutex // read-locked while fd is in use, to keep it open
	closed   bool         // the socket is closed or has been handed to another mesh

	crc32c func(crc uint32, p []byte) uint32
	sealed *sealed // nil if encryption is off

	// Sender state.
	outgoing outgoing
	sum      bool // frames carry a checksum
	queue    net.Buffers

	// Receiver state.
	incoming incoming
}

// socket is the underlying connection of a lane.
type socket struct {
	conn    net.Conn
	plain   *net.TCPConn // same as conn; nil if Config.Wrap wrapped it
	fd      *descriptor  // nil until the lane is used as a transport.Flow
	out, in uint64       // bytes sent and received in this mesh
}

// blockingConn hides a lane's transport.Flow methods.
type blockingConn struct{ transport.Conn }

// Conn returns the connection to peer on the given lane, creating it on first use.
func (m *Mesh) Conn(peer, number int) (transport.Conn, error) {
	if number < 0 || number >= transport.MaxLanes {
		return nil, fmt.Errorf("lane %d to rank %d: lanes are numbered from 0 to %d", number, peer, transport.MaxLanes-1)
	}
	if _, ok := m.peers[peer]; !ok {
		return nil, fmt.Errorf("rank %d requested a lane to rank %d, which is not its peer in generation %d", m.self, peer, m.gen)
	}
	c, err := m.controlTo(m.peers[peer])
	if err != nil {
		return nil, err
	}
	l, first := m.lane(laneKey{peer, number})
	if first {
		if err := m.establish(l, c); err != nil {
			return nil, err
		}
	}
	left := c.left
	timer := time.NewTimer(laneTimeout)
	defer timer.Stop()
	for {
		select {
		case <-l.ready:
			if !flows || l.plain == nil {
				return blockingConn{l}, nil
			}
			return l, nil
		case <-m.done:
			return nil, m.Err()
		case <-left:
			// The peer may have opened the lane, used it and left while this side's handshake is still running. On
			// a busy machine, that can take up to the handshake timeout.
			left = nil
			timer.Reset(m.fabric.c.Handshake)
		case <-timer.C:
			return nil, m.lost(l.peer, fmt.Errorf("lane %d was not established within %v", number, laneTimeout))
		}
	}
}

// lane returns the lane for key, creating an unconnected one if necessary. If first is true, the caller must
// arrange for it to be connected.
func (m *Mesh) lane(key laneKey) (l *lane, first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l = m.lanes[key]
	if l == nil {
		l, first = m.newLane(key), true
	}
	return l, first
}

func (m *Mesh) newLane(key laneKey) *lane {
	l := &lane{mesh: m, peer: m.peers[key.peer], number: key.number, ready: make(chan struct{}), crc32c: m.fabric.c.CRC32C}
	switch m.fabric.c.Checksum {
	case BetweenHosts:
		l.sum = l.peer.Host != m.host
	case Always:
		l.sum = true
	}
	m.lanes[key] = l
	return l
}

// establish dials the lane, or if this rank is the lower one, asks the peer to dial on control connection c.
func (m *Mesh) establish(l *lane, c *control) error {
	if m.self > l.peer.Rank {
		if !m.begin(func() { m.open(l) }) {
			return m.Err()
		}
		return nil
	}
	h := header{kind: kindOpen, tag: transport.Tag{Seq: uint32(l.number)}}
	if err := m.request(c, h); err != nil {
		return m.lost(l.peer, err)
	}
	return nil
}

// attach installs c as a lane's connection. On the accepting side, answer sends the handshake reply.
func (m *Mesh) attach(key laneKey, c *wire, answer func(status) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return errEnded
	}
	l := m.lanes[key]
	if l == nil {
		l = m.newLane(key)
	}
	if l.conn != nil {
		return errTaken
	}
	if err := l.encrypt(c, answer == nil); err != nil {
		return err
	}
	if answer != nil {
		if err := answer(statusTaken); err != nil {
			return err // the peer dials again
		}
	}
	s := socket{conn: c.TCPConn, plain: c.TCPConn}
	if m.fabric.c.Wrap != nil {
		s = socket{conn: m.fabric.c.Wrap(c.TCPConn)}
	}
	l.connect(s)
	return nil
}

// connect installs s as the lane's socket, allocates the lane's buffers, and marks the lane ready.
func (l *lane) connect(s socket) {
	l.socket = s
	l.taken.Store(s.fd != nil)
	l.outgoing.buf = make([]byte, headerBytes+smallBytes+trailerBytes)
	l.incoming.buf = aligned(alignment + inBytes)
	close(l.ready)
}

// encrypt derives the lane's keys from c's TLS session, if c is encrypted.
func (l *lane) encrypt(c *wire, dialer bool) error {
	if c.tls == nil {
		return nil
	}
	out, in, err := c.keys(l.mesh.fabric.key, l.mesh.gen, l.number, dialer)
	if err != nil {
		return err
	}
	l.sum, l.sealed = false, newSealed(out, in) // the authentication tag replaces the checksum
	return nil
}

// enter starts a blocking Send or Recv on the lane, and reports whether the call must use the raw descriptor l.fd.
// If it returns false, the caller may use l.conn, and must call l.leave afterward.
func (l *lane) enter() (raw bool) {
	l.blocking.RLock()
	if l.taken.Load() {
		l.blocking.RUnlock()
		return true
	}
	return false
}

func (l *lane) leave() { l.blocking.RUnlock() }

// take switches the lane from Go's network poller to a duplicated raw descriptor, which non-blocking calls need,
// and closes l.conn. If a blocking call is in progress, l.conn stays open.
func (l *lane) take() error {
	l.use.Lock()
	defer l.use.Unlock()
	if l.taken.Load() {
		return nil
	}
	if l.closed {
		return l.mesh.Err()
	}
	fd, err := dupDescriptor(l.plain)
	if err != nil {
		return l.mesh.fail(fmt.Errorf("lane %d to rank %d: %w", l.number, l.peer.Rank, err))
	}
	l.fd = fd
	l.taken.Store(true)
	if l.blocking.TryLock() {
		l.conn.Close()
		l.blocking.Unlock()
	}
	return nil
}

// hold keeps the lane's raw descriptor open until the caller calls l.use.RUnlock. It returns an error if the lane
// or the mesh is closed.
func (l *lane) hold() error {
	if l.mesh.over.Load() {
		return l.mesh.Err()
	}
	l.use.RLock()
	if l.closed {
		l.use.RUnlock()
		return l.mesh.Err()
	}
	return nil
}

// interrupt makes blocking calls on l.conn return. The caller must already have set the mesh's error, and woken the
// goroutines that poll raw descriptors (see alarm).
func (l *lane) interrupt() {
	if l.conn != nil {
		l.conn.SetDeadline(time.Unix(1, 0))
	}
}

// detach waits until no call is using the socket, marks the lane closed, and returns the socket.
func (l *lane) detach() socket {
	l.blocking.Lock()
	defer l.blocking.Unlock()
	l.use.Lock()
	defer l.use.Unlock()
	l.closed = true
	return l.socket
}

func (s *socket) close() {
	if s.fd != nil {
		s.fd.close()
	}
	if s.conn != nil {
		s.conn.Close()
	}
}
