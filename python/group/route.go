package group

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// The lanes that carry point-to-point control frames and data. A lane is a separate, numbered connection to a peer.
// These numbers cannot clash with the group's collectives, whose communicator uses only one lane and creates no
// subgroups.
const (
	noticeLane = transport.QuietLane + 1
	dataLane   = transport.QuietLane - 1
)

// A notice is a control frame of the point-to-point protocol. A sender uses one to offer a message, and the
// receiver replies with one to accept it.
type notice struct {
	from    int
	accepts bool
	id, tag int64 // as set by the sender
	bytes   int
	of      kernels.Type
}

// noticeBytes is the size of a notice on the wire:
//
//	id 8 · tag 8 · bytes 8 · type 1 · accepts 1
const noticeBytes = 26

func (n notice) encode() (b [noticeBytes]byte) {
	binary.LittleEndian.PutUint64(b[0:], uint64(n.id))
	binary.LittleEndian.PutUint64(b[8:], uint64(n.tag))
	binary.LittleEndian.PutUint64(b[16:], uint64(n.bytes))
	b[24] = byte(n.of)
	if n.accepts {
		b[25] = 1
	}
	return b
}

func decodeNotice(from int, b [noticeBytes]byte) notice {
	at := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[i:])) }
	return notice{from: from, id: at(0), tag: at(8), bytes: int(at(16)), of: kernels.Type(b[24]), accepts: b[25] != 0}
}

// matches reports whether n is the control frame that message m is waiting for. A send waits for its receiver to
// accept it. A receive waits for an offer with the same tag from the right sender.
func (n notice) matches(m Message) bool {
	if m.Send {
		return n.accepts && n.from == m.Peer && n.id == m.ID
	}
	return !n.accepts && n.tag == m.Tag && (n.from == m.Peer || m.Peer == Anyone)
}

// A route carries messages to and from one peer. It connects on first use.
type route struct {
	mesh transport.Mesh
	peer int

	notifying, sending, receiving sync.Mutex

	// Guarded by the mailbox.
	listening bool // a goroutine is listening
	lost      error
}

func (r *route) sendNotice(n notice) error {
	conn, err := r.mesh.Conn(r.peer, noticeLane)
	if err != nil {
		return err
	}
	r.notifying.Lock()
	defer r.notifying.Unlock()
	frame := n.encode()
	return conn.Send(transport.Tag{}, frame[:])
}

// listen receives the peer's control frames, which offer or accept messages, and passes each to hear. It returns
// when the peer leaves or the connections are closed.
func (r *route) listen(hear func(notice)) error {
	conn, err := r.mesh.Conn(r.peer, noticeLane)
	if err != nil {
		return err
	}
	var frame [noticeBytes]byte
	for {
		if err := conn.Recv(transport.Tag{}, frame[:], nil); err != nil {
			return err
		}
		hear(decodeNotice(r.peer, frame))
	}
}

func (r *route) send(data []byte) error {
	r.sending.Lock()
	defer r.sending.Unlock()
	return r.pieces(data, transport.Conn.Send)
}

// receive accepts the peer's offer with the given ID, and reads the message into data. It handles one offer at a
// time, so that the next data to arrive belongs to that offer.
func (r *route) receive(id int64, data []byte) error {
	r.receiving.Lock()
	defer r.receiving.Unlock()
	if err := r.sendNotice(notice{accepts: true, id: id}); err != nil {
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
