package group

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// The group's communicator leaves these lanes free, because it has one lane and makes no subgroups.
const (
	noteLane = transport.QuietLane + 1
	dataLane = transport.QuietLane - 1
)

// note offers a message, or accepts an offer.
type note struct {
	from    int
	accepts bool
	id, tag int64 // the sender's
	bytes   int
	of      kernels.Type
}

// noteBytes is the length of a note on the wire:
//
//	id 8 · tag 8 · bytes 8 · type 1 · accepts 1
const noteBytes = 26

func (n note) encode() (b [noteBytes]byte) {
	binary.LittleEndian.PutUint64(b[0:], uint64(n.id))
	binary.LittleEndian.PutUint64(b[8:], uint64(n.tag))
	binary.LittleEndian.PutUint64(b[16:], uint64(n.bytes))
	b[24] = byte(n.of)
	if n.accepts {
		b[25] = 1
	}
	return b
}

func decodeNote(from int, b [noteBytes]byte) note {
	at := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[i:])) }
	return note{from: from, id: at(0), tag: at(8), bytes: int(at(16)), of: kernels.Type(b[24]), accepts: b[25] != 0}
}

// matches tells whether m waits for this note.
func (n note) matches(m Message) bool {
	if m.Send {
		return n.accepts && n.from == m.Peer && n.id == m.ID
	}
	return !n.accepts && n.tag == m.Tag && (n.from == m.Peer || m.Peer == Anyone)
}

// route carries messages to and from one peer. Its connections are made on first use.
type route struct {
	mesh transport.Mesh
	peer int

	telling, sending, receiving sync.Mutex

	// Guarded by the mailbox.
	heard bool // a goroutine listens
	lost  error
}

func (r *route) tell(n note) error {
	conn, err := r.mesh.Conn(r.peer, noteLane)
	if err != nil {
		return err
	}
	r.telling.Lock()
	defer r.telling.Unlock()
	frame := n.encode()
	return conn.Send(transport.Tag{}, frame[:])
}

// listen passes on the peer's notes until the peer leaves or the mesh ends.
func (r *route) listen(hear func(note)) error {
	conn, err := r.mesh.Conn(r.peer, noteLane)
	if err != nil {
		return err
	}
	var frame [noteBytes]byte
	for {
		if err := conn.Recv(transport.Tag{}, frame[:], nil); err != nil {
			return err
		}
		hear(decodeNote(r.peer, frame))
	}
}

func (r *route) send(data []byte) error {
	r.sending.Lock()
	defer r.sending.Unlock()
	return r.pieces(data, transport.Conn.Send)
}

// receive accepts one offer at a time, so the data that arrives next belongs to it.
func (r *route) receive(id int64, data []byte) error {
	r.receiving.Lock()
	defer r.receiving.Unlock()
	if err := r.tell(note{accepts: true, id: id}); err != nil {
		return err
	}
	return r.pieces(data, func(c transport.Conn, tag transport.Tag, p []byte) error { return c.Recv(tag, p, nil) })
}

func (r *route) pieces(data []byte, move func(transport.Conn, transport.Tag, []byte) error) error {
	for piece := range slices.Chunk(data, collective.PieceBytes) {
		conn, err := r.mesh.Conn(r.peer, dataLane)
		if err != nil {
			return err
		}
		if err := move(conn, transport.Tag{Bytes: uint64(len(data))}, piece); err != nil {
			return err
		}
	}
	return nil
}
