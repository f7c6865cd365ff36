package tcp

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// maxDrain is the maximum number of stale bytes that are discarded from a lane in order to reuse it after a
// failure. Discarding more would delay the next phase of recovery, in which the surviving ranks transfer their
// training state.
const maxDrain = 1 << 20

// A bond holds the idle connections between two processes from one generation to the next. After a failure, the
// surviving ranks reuse them. Starting the next generation then takes one round trip rather than a handshake per
// connection:
//
//	abort   the reason that this rank aborts
//	rest    the total bytes that it sent on each lane; no more follow
//	        … the next generation starts; D is the higher rank, A the lower
//	join    D → A  the generation, both ranks, and the lanes that D has kept
//	joined  A → D  the lanes that both have kept
//
// A lane may contain a partial frame. Reading as many bytes as the peer sent returns the lane to a clean state. If
// that exceeds maxDrain, the lane is closed instead. On any error the bond is discarded and D dials again.
type bond struct {
	conn  *wire
	lanes map[int]socket
	left  uint64 // bit set of the lanes that the bond started with
}

// close closes all connections that the bond still owns.
func (b *bond) close() {
	b.conn.Close()
	b.end()
}

// end closes the lane connections that the bond still holds, but not its control connection.
func (b *bond) end() {
	for _, s := range b.lanes {
		s.close()
	}
	clear(b.lanes)
}

// sent is the number of bytes that a rank has sent on a lane.
type sent struct {
	lane  uint8
	bytes uint64
}

const sentBytes = 9

func encodeRest(all []sent) (b []byte) {
	for _, s := range all {
		b = binary.LittleEndian.AppendUint64(append(b, s.lane), s.bytes)
	}
	return b
}

func decodeRest(b []byte) ([]sent, error) {
	all := make([]sent, 0, transport.MaxLanes)
	for ; len(b) >= sentBytes && len(all) < transport.MaxLanes; b = b[sentBytes:] {
		all = append(all, sent{b[0], binary.LittleEndian.Uint64(b[1:])})
	}
	if len(b) > 0 {
		return nil, fmt.Errorf("%w: %d extra bytes in the list of lanes", transport.ErrCorrupt, len(b))
	}
	return all, nil
}

// sendTotals tells the peer of control connection c how many bytes this rank has sent on each lane, so that the
// peer can drain the lanes for reuse. The lanes must be idle.
func (m *Mesh) sendTotals(c *control, lanes map[int]socket) error {
	var all []sent
	for number, s := range lanes {
		if s.plain != nil {
			all = append(all, sent{uint8(number), s.out})
		}
	}
	return c.write(header{kind: kindRest}, encodeRest(all), m.fabric.c.Linger)
}

// bind prepares the connections to one peer for reuse in the next generation. The peer has reported how many bytes
// it sent on each lane, and bind discards those that are still unread. It returns a bond that holds the drained
// lanes and the control connection c.
func (m *Mesh) bind(c *control, lanes map[int]socket, until time.Time) *bond {
	b := &bond{conn: c.conn, lanes: map[int]socket{}}
	var mu sync.Mutex
	var drained sync.WaitGroup
	for _, s := range c.rest {
		lane, ok := lanes[int(s.lane)]
		delete(lanes, int(s.lane))
		if !ok {
			continue
		}
		drained.Go(func() {
			if c.laneBroke.Load() || !lane.discard(s.bytes-lane.in, until) {
				lane.close()
				return
			}
			lane.out, lane.in = 0, 0
			mu.Lock()
			defer mu.Unlock()
			b.lanes[int(s.lane)] = lane
			b.left |= 1 << s.lane
		})
	}
	drained.Wait()
	return b
}

// discard reads and drops n stale bytes. It reports whether they arrived before the deadline.
func (s *socket) discard(n uint64, until time.Time) bool {
	switch {
	case s.plain == nil || n > maxDrain:
		return false
	case s.fd != nil:
		return s.fd.discard(n, until)
	}
	s.conn.SetDeadline(until)
	_, err := io.CopyN(io.Discard, s.conn, int64(n))
	return err == nil && s.conn.SetDeadline(time.Time{}) == nil
}

// keep stores bond b, the idle connections to the peer at addr, for the next generation's mesh to reuse.
func (f *Fabric) keep(addr string, b *bond) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended != nil || f.bonds[addr] != nil {
		b.close()
		return
	}
	f.bonds[addr] = b
}

// inherit gives the new mesh m the idle connections (bonds) that the previous generation left to m's neighbors,
// and closes all other bonds. The fabric must be locked.
func (f *Fabric) inherit(m *Mesh) {
	for _, rank := range m.neighbors {
		p := m.peers[rank]
		if b := f.bonds[p.Addr]; b != nil {
			m.bonds[rank] = b
			delete(f.bonds, p.Addr)
		}
	}
	f.release()
}

// release closes all idle connections (bonds) that were kept from the previous generation. The fabric must be
// locked.
func (f *Fabric) release() {
	for addr, b := range f.bonds {
		b.close()
		delete(f.bonds, addr)
	}
}

// joinMessage is the payload of the join and joined messages, which start a new generation on connections kept from
// the previous one (see bond). The reply repeats the request except for lanes.
type joinMessage struct {
	gen      uint64
	from, to uint32
	lanes    uint64
}

const joinMessageBytes = 24

func (j joinMessage) encode() []byte {
	b := binary.LittleEndian.AppendUint64(nil, j.gen)
	b = binary.LittleEndian.AppendUint32(b, j.from)
	b = binary.LittleEndian.AppendUint32(b, j.to)
	return binary.LittleEndian.AppendUint64(b, j.lanes)
}

// resume starts the mesh's generation with the lower rank p on b, the connections kept from the previous
// generation. It reports whether it succeeded.
func (m *Mesh) resume(p transport.Peer, b *bond) bool {
	ask := joinMessage{m.gen, uint32(m.self), uint32(p.Rank), b.left}
	if writeMessage(b.conn, header{kind: kindJoin}, ask.encode(), m.fabric.c.Handshake) != nil {
		return false
	}
	both, err := b.readJoin(kindJoined, ask) // blocks until the peer joins the generation
	return err == nil && m.adopt(p, b, both, nil) == nil
}

// acceptResume waits for the higher rank p to start the mesh's generation on b, the connections kept from the
// previous generation, and reports whether it did. The peer may dial new connections instead.
func (m *Mesh) acceptResume(p transport.Peer, b *bond) bool {
	answer := joinMessage{m.gen, uint32(p.Rank), uint32(m.self), b.left}
	both, err := b.readJoin(kindJoin, answer)
	answer.lanes = both
	return err == nil && m.adopt(p, b, both, func(status) error {
		return writeMessage(b.conn, header{kind: kindJoined}, answer.encode(), m.fabric.c.Handshake)
	}) == nil
}

// readJoin reads the message with which the peer starts a new generation on the bond's control connection. The
// argument kind selects the request or the reply, and want is the expected content. It returns the bit set of the
// lanes that both sides have kept.
func (b *bond) readJoin(kind uint8, want joinMessage) (both uint64, err error) {
	b.conn.SetReadDeadline(time.Time{})
	h, body, err := readMessage(b.conn)
	if err != nil {
		return 0, err
	}
	if h.kind != kind || len(body) != joinMessageBytes {
		return 0, fmt.Errorf("%w: message of kind %d between generations", transport.ErrCorrupt, h.kind)
	}
	both = want.lanes & binary.LittleEndian.Uint64(body[joinMessageBytes-8:])
	if !bytes.Equal(want.encode()[:joinMessageBytes-8], body[:joinMessageBytes-8]) {
		return 0, transport.ErrStale
	}
	return both, nil
}

// adopt installs the control connection of bond b, kept from the previous generation, as the mesh's control
// connection to p. It also takes over the lanes in the bit set both, which both sides have kept.
func (m *Mesh) adopt(p transport.Peer, b *bond, both uint64, answer func(status) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.needsControl(p); err != nil {
		return err
	}
	for number, s := range b.lanes {
		if both&(1<<number) == 0 {
			continue
		}
		l := m.newLane(laneKey{p.Rank, number})
		if err := l.encrypt(b.conn, answer == nil); err != nil {
			return err
		}
		l.connect(s)
		delete(b.lanes, number)
	}
	b.end()
	m.admit(p, b.conn, answer)
	return nil
}

// dropBond closes b, the connections kept from the previous generation. It is called when the attempt to reuse them
// has failed.
func (m *Mesh) dropBond(b *bond) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b.close()
}
