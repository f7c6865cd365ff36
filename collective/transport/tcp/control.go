package tcp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// control is the control connection to a peer. It detects the loss of the peer and carries the reason when the peer
// leaves or aborts.
type control struct {
	laneBroke atomic.Bool // a lane to this peer has failed, so none is kept for the next generation

	peer transport.Peer
	conn *wire
	left chan struct{} // closed when the peer announces that it is leaving
	rest []sent        // the peer's byte totals per lane; nil until it reports them
	mu   sync.Mutex    // held while writing
}

// addControl installs conn as the control connection to peer. On the accepting side, answer sends the handshake
// reply.
func (m *Mesh) addControl(peer transport.Peer, conn *wire, answer func(status) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if answer != nil && m.err == nil && peer.Rank < m.self && m.pairings[peer.Rank] != nil {
		return errCrossed
	}
	if err := m.needsControl(peer); err != nil {
		return err
	}
	m.admit(peer, conn, answer)
	return nil
}

// needsControl returns an error if the mesh is closed or already has a control connection to peer. The mesh must be
// locked.
func (m *Mesh) needsControl(peer transport.Peer) error {
	switch {
	case m.err != nil:
		return errEnded
	case m.controls[peer.Rank] != nil:
		return errTaken
	}
	return nil
}

// admit installs conn as the control connection to peer and starts reading from it. The caller must hold the mesh's
// lock, and must have checked that Mesh.needsControl returns nil.
func (m *Mesh) admit(peer transport.Peer, conn *wire, answer func(status) error) {
	c := &control{peer: peer, conn: conn, left: make(chan struct{})}
	m.controls[peer.Rank] = c
	if b := m.bonds[peer.Rank]; b != nil && b.conn != conn {
		b.close() // the peer has discarded the bond
	}
	delete(m.bonds, peer.Rank)
	c.mu.Lock() // until the handshake is complete
	m.paired(peer.Rank, nil)
	m.work.Go(func() { m.readControl(c, answer) })
}

// joined records that one more neighbor has joined.
func (m *Mesh) joined() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.present++
	if m.present == len(m.neighbors) {
		close(m.full)
	}
}

// readControl completes the handshake and unlocks c. It then handles a peer's control messages until the last
// message or an error.
func (m *Mesh) readControl(c *control, answer func(status) error) {
	var err error
	if answer != nil {
		err = answer(statusTaken)
	}
	c.mu.Unlock()
	if err == nil && m.isNeighbor(c.peer.Rank) {
		m.joined()
	}
	bye, aborted := false, false
	for err == nil {
		var h header
		var body []byte
		h, body, err = readMessage(c.conn)
		switch {
		case err != nil:
		case h.kind == kindAbort && !aborted:
			var told *transport.AbortError
			if told, err = decodeAbort(body); err == nil {
				m.fail(told)
				aborted = true
			}
		case h.kind == kindRest && aborted:
			if c.rest, err = decodeRest(body); err == nil {
				return
			}
		case h.kind == kindBye && !bye:
			bye = true
			close(c.left)
		case h.kind == kindOpen && h.tag.Seq < transport.MaxLanes:
			m.opened(laneKey{c.peer.Rank, int(h.tag.Seq)})
		case m.signaled(c.peer.Rank, h.kind):
		default:
			err = fmt.Errorf("%w: message of kind %d on a control connection", transport.ErrCorrupt, h.kind)
		}
	}
	if !bye {
		m.fail(&transport.PeerError{Rank: c.peer.Rank, Host: c.peer.Host, Err: lostBy(err)})
	}
}

// notifyPeers sends all connected peers a goodbye, or an abort with its cause.
func (m *Mesh) notifyPeers(controls []*control, cause error) {
	h, body := header{kind: kindBye}, []byte(nil)
	if cause != transport.ErrClosed {
		h.kind, body = kindAbort, encodeAbort(transport.Abort(m.self, cause))
	}
	for _, c := range controls {
		c.write(h, body, m.fabric.c.Linger) // an error means that the peer is already lost
	}
}

func (c *control) write(h header, body []byte, within time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return writeMessage(c.conn, h, body, within)
}

// request sends a control message. It fails if the mesh is closed, because the next generation's mesh may then be
// using the connection.
func (m *Mesh) request(c *control, h header) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.over.Load() {
		return m.Err()
	}
	return writeMessage(c.conn, h, nil, m.fabric.c.Silence)
}

// writeMessage writes a frame to a control connection.
func writeMessage(c *wire, h header, body []byte, within time.Duration) error {
	h.flags, h.length = flagSum, uint64(len(body))
	var head [headerBytes]byte
	h.encode(&head)
	b := append(head[:], body...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	c.SetWriteDeadline(time.Now().Add(within))
	_, err := c.Write(b)
	return err
}

// readMessage reads a frame from a control connection. Control payloads are small.
func readMessage(r io.Reader) (h header, body []byte, err error) {
	var head [headerBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, nil, err
	}
	if err := h.decode(&head); err != nil {
		return h, nil, fmt.Errorf("%w: %w", transport.ErrCorrupt, err)
	}
	if h.length > maxAbort || h.flags != flagSum {
		return h, nil, fmt.Errorf("%w: control message of %d bytes", transport.ErrCorrupt, h.length)
	}
	b := make([]byte, h.length+trailerBytes)
	if _, err := io.ReadFull(r, b); err != nil {
		return h, nil, err
	}
	body = b[:h.length]
	if binary.LittleEndian.Uint32(b[h.length:]) != crc32.Checksum(body, castagnoli) {
		return h, nil, fmt.Errorf("%w: %w", transport.ErrCorrupt, errSum)
	}
	return h, body, nil
}

// opened handles a peer's request to dial the data connection that key identifies. Only the higher rank of a pair
// dials, so the lower rank sends this request when it needs the connection.
func (m *Mesh) opened(key laneKey) {
	if l, first := m.lane(key); first {
		m.begin(func() { m.open(l) })
	}
}

// open dials the TCP connection for lane l and attaches it. If the dial fails, the peer is treated as lost.
func (m *Mesh) open(l *lane) {
	ctx, cancel := context.WithTimeout(m.ctx, laneTimeout)
	defer cancel()
	var c *wire
	err := m.acquireHandshake(ctx)
	if err == nil {
		c, err = m.dial(ctx, l.peer, uint16(l.number))
	}
	if err != nil {
		m.lost(l.peer, err)
		return
	}
	if m.attach(laneKey{l.peer.Rank, l.number}, c, nil) != nil {
		c.Close()
	}
}

func lostBy(err error) error {
	if errors.Is(err, transport.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w: %s", transport.ErrLost, reason(err))
}
