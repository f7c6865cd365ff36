package collective

import (
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A link is the watchdog's connection to one peer. It shuts down, without closing the mesh, once both sides have
// sent a goodbye. The side that receives a goodbye first replies immediately, regardless of what its rank is doing.
type link struct {
	peer int

	mu    sync.Mutex
	conn  transport.Conn   // nil until connected
	left  bool             // a goodbye has been sent, or will be sent on connecting
	frame [frameBytes]byte // send buffer
}

var linkTag = transport.Tag{Kind: uint8(watching)}

// send sends a watchdog report to the peer, unless this side has already sent its goodbye. Errors are ignored here
// because they also fail the mesh.
func (l *link) send(r report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && !l.left {
		r.put(l.frame[:])
		_ = l.conn.Send(linkTag, l.frame[:])
	}
}

// leave sends the goodbye message, which tells the peer that this side will send no more watchdog reports.
func (l *link) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.left {
		return
	}
	l.left = true
	if l.conn != nil {
		l.goodbye()
	}
}

func (l *link) goodbye() {
	report{tag: transport.Tag{Step: 1}}.put(l.frame[:])
	_ = l.conn.Send(linkTag, l.frame[:])
}

// connect stores the connection. If leave was already called, it sends the goodbye.
func (l *link) connect(conn transport.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn = conn
	if l.left {
		l.goodbye()
	}
}

// listen connects link l and handles the watchdog reports that arrive on it, until the peer sends its goodbye or
// the mesh closes.
func (w *watchdog) listen(l *link) {
	conn, err := w.core.mesh.Conn(l.peer, watchLane)
	if err != nil {
		return
	}
	l.connect(conn)
	var frame [frameBytes]byte
	for {
		if conn.Recv(linkTag, frame[:], nil) != nil {
			return
		}
		r, leaves := readReport(frame[:])
		if leaves {
			l.leave()
			return
		}
		w.handle(r, l)
	}
}
