package shm

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A lane is a pair of ring buffers, each in its sender's memory. Head and tail are running byte counts. A rank
// writes to its peer's memory only to set a sleep flag.
//
//	tail         head
//	  |▒▒▒▒▒▒▒▒▒▒▒▒|        A frame is a 32-byte header and a payload. A payload of up to 32 bytes
//	read      written       shares the header's cache line. A larger one starts on the next line.
type lane struct {
	mesh   *Mesh
	peer   *localPeer
	number int
	ours   *end // state published by this rank
	theirs *end // state published by the peer

	// Sender state.
	out     []byte // ring buffer, allocated on the first send
	block   block
	head    uint64 // position of the next byte to write
	room    uint64 // end of the space known to be free
	begun   bool   // the current frame's header has been written
	sent    int    // payload bytes written
	left    int    // payload bytes remaining
	sending call

	// Receiver state.
	in        []byte
	tail      uint64 // position of the next byte to read
	ready     uint64 // end of the data known to be available
	opened    bool   // the current frame's header has been read
	got       int    // payload bytes read
	receiving call
}

type laneKey struct{ peer, number int }

type frame struct {
	bytes uint64
	tag   transport.Tag
	small [smallBytes]byte
}

const (
	unit       = 64 // alignment of frames, and of payloads larger than smallBytes
	smallBytes = 32
	pieceBytes = 32 << 10 // bytes published at a time, so that reading overlaps with writing
)

const _ = uint(unit - unsafe.Sizeof(frame{})) // compile-time check that a frame fits in a unit

// lane returns the lane to a local peer, creating it if necessary.
func (m *Mesh) lane(peer *localPeer, number int) (transport.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.lanes[laneKey{peer.Rank, number}]; l != nil {
		return l, nil
	}
	if m.ended.Load() {
		return nil, m.inner.Err()
	}
	ours := m.arena.end(peer.index, number)
	at := endAt(peer.index, number)
	if err := m.arena.back(at, at+endBytes); err != nil {
		return nil, err
	}
	l := &lane{mesh: m, peer: peer, number: number, ours: ours, theirs: peer.end(m.index, number)}
	m.lanes[laneKey{peer.Rank, number}] = l
	return l, nil
}

// Send writes a frame.
func (l *lane) Send(tag transport.Tag, p []byte) error {
	for {
		_, done, err := l.Push(tag, p)
		if done || err != nil {
			return err
		}
		if err := l.mesh.await(&l.sending, l.forRoom()); err != nil {
			return err
		}
	}
}

// Recv reads a frame.
func (l *lane) Recv(tag transport.Tag, p []byte, fold transport.Fold) error {
	for {
		_, done, err := l.Pull(tag, p, fold)
		if done || err != nil {
			return err
		}
		if err := l.mesh.await(&l.receiving, l.forData()); err != nil {
			return err
		}
	}
}

// Push writes as much of a frame as fits in the ring.
func (l *lane) Push(tag transport.Tag, p []byte) (moved int, done bool, err error) {
	l.sending.busy.Store(true)
	defer l.sending.busy.Store(false)
	switch {
	case l.mesh.ended.Load():
		return 0, false, l.mesh.inner.Err()
	case l.out == nil:
		if err := l.open(); err != nil {
			return 0, false, err
		}
	}
	start, mask := l.head, uint64(len(l.out)-1)
	if !l.begun {
		if !l.hasRoom() {
			l.left = len(p)
			return 0, false, nil
		}
		f := (*frame)(unsafe.Pointer(&l.out[l.head&mask]))
		f.bytes, f.tag = uint64(len(p)), tag
		l.head += unit
		l.begun, l.sent = true, 0
		if len(p) <= smallBytes {
			l.sent = copy(f.small[:], p)
		}
	}
	for l.sent < len(p) && l.hasRoom() {
		at := l.head & mask
		n := copy(l.out[at:min(at+pieceBytes, at+l.room-l.head, uint64(len(l.out)))], p[l.sent:])
		l.sent += n
		l.head += up(uint64(n), unit)
		if l.sent < len(p) {
			l.write()
		}
	}
	if l.head > start {
		l.write()
	}
	l.left = len(p) - l.sent
	if l.left == 0 {
		l.begun = false
		return int(l.head - start), true, nil
	}
	return int(l.head - start), false, nil
}

// open allocates the outgoing ring.
func (l *lane) open() error {
	b, err := l.mesh.arena.alloc(l.mesh.fabric.c.Ring, false)
	if err != nil {
		return err
	}
	l.block = b
	l.out = l.mesh.arena.bytes(b.data, l.mesh.fabric.c.Ring)
	l.room = uint64(len(l.out))
	l.ours.ring.Store(b.data)
	l.ours.size.Store(uint64(len(l.out)))
	return nil
}

func (l *lane) hasRoom() bool {
	if l.head == l.room {
		l.room = l.theirs.tail.Load() + uint64(len(l.out))
	}
	return l.head < l.room
}

// write publishes the write position (head) of the outgoing ring, and wakes the peer if it is waiting for data.
func (l *lane) write() {
	l.ours.head.Store(l.head)
	l.notify(&l.ours.drain)
}

// forRoom returns the condition that a blocked sender waits for: enough free space in the outgoing ring. Enough is
// the rest of the frame or a quarter of the ring, whichever is smaller.
func (l *lane) forRoom() wait {
	want := min(up(uint64(unit+l.left), unit), uint64(len(l.out)/4))
	return wait{from: l.peer, w: &l.theirs.tail, sleep: &l.theirs.space, target: l.head + max(want, unit) - uint64(len(l.out))}
}

// Pull reads as much of a frame as is available.
func (l *lane) Pull(tag transport.Tag, p []byte, fold transport.Fold) (moved int, done bool, err error) {
	l.receiving.busy.Store(true)
	defer l.receiving.busy.Store(false)
	if l.mesh.ended.Load() {
		return 0, false, l.mesh.inner.Err()
	}
	start := l.tail
	if !l.opened {
		if !l.hasData() {
			return 0, false, nil
		}
		if l.in == nil {
			if l.in = l.peer.ring(l.theirs); l.in == nil {
				return 0, false, l.broken()
			}
		}
		f := (*frame)(unsafe.Pointer(&l.in[l.tail&uint64(len(l.in)-1)]))
		if f.bytes != uint64(len(p)) || f.tag != tag {
			return 0, false, l.mesh.inner.Fail(&transport.MismatchError{
				Self: l.mesh.self, Peer: l.peer.Rank,
				Want: tag, Got: f.tag, WantBytes: len(p), GotBytes: int(f.bytes),
			})
		}
		l.opened, l.got = true, 0
		if len(p) <= smallBytes {
			l.take(p, f.small[:len(p)], fold)
		}
		l.tail += unit
	}
	mask := uint64(len(l.in) - 1)
	for l.got < len(p) && l.hasData() {
		at := l.tail & mask
		n := min(len(p)-l.got, int(l.ready-l.tail), len(l.in)-int(at), pieceBytes)
		l.take(p[l.got:l.got+n], l.in[at:int(at)+n], fold)
		l.tail += up(uint64(n), unit)
		if l.got < len(p) {
			l.read()
		}
	}
	if l.tail > start {
		l.read()
	}
	if l.got == len(p) {
		l.opened = false
		return int(l.tail - start), true, nil
	}
	return int(l.tail - start), false, nil
}

// broken fails the mesh because the peer's shared memory is inconsistent.
func (l *lane) broken() error {
	return l.mesh.inner.Fail(&transport.PeerError{Rank: l.peer.Rank, Host: l.peer.Host, Err: fmt.Errorf(
		"%w: lane %d has data but no ring", transport.ErrCorrupt, l.number)})
}

func (l *lane) take(dst, src []byte, fold transport.Fold) {
	if fold == nil {
		copy(dst, src)
	} else if len(dst) > 0 {
		fold(dst, src)
	}
	l.got += len(dst)
}

func (l *lane) hasData() bool {
	if l.tail == l.ready {
		l.ready = l.theirs.head.Load()
	}
	return l.tail < l.ready
}

// read publishes the read position (tail) of the incoming ring, and wakes the peer if it is waiting for space.
func (l *lane) read() {
	l.ours.tail.Store(l.tail)
	l.notify(&l.ours.space)
}

// forData returns the condition that a blocked receiver waits for: the peer has written more data to the incoming
// ring.
func (l *lane) forData() wait {
	return wait{from: l.peer, w: &l.theirs.head, sleep: &l.theirs.drain, target: l.tail + unit}
}
