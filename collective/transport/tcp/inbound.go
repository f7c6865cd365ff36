package tcp

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	maxUnauthenticated = 64  // limit on unauthenticated connections
	maxParked          = 256 // limit on connections for generations that this rank has not joined yet
)

// An inbound is an accepted connection whose peer has authenticated.
type inbound struct {
	conn   *wire
	hello  hello
	script *transcript
}

type parking struct {
	gen  uint64
	from uint32
}

// accept accepts connections until the listener is closed.
func (f *Fabric) accept() {
	for {
		c, err := f.listener.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // most likely out of file descriptors
			_ = retry.Sleep(f.ctx, 10*time.Millisecond)
			continue
		}
		if f.admit(c) {
			f.work.Go(func() { f.authenticate(c) })
		}
	}
}

// admit registers an unauthenticated connection. At the limit, it evicts the oldest one. A real peer authenticates
// within a millisecond, so the oldest connection is unlikely to be from one.
func (f *Fabric) admit(c *net.TCPConn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended != nil {
		c.Close()
		return false
	}
	if len(f.unauthenticated) == maxUnauthenticated {
		f.unauthenticated[0].Close()
		f.unauthenticated = append(f.unauthenticated[:0], f.unauthenticated[1:]...)
	}
	f.unauthenticated = append(f.unauthenticated, c)
	return true
}

// authenticate runs the accepting side of the handshake.
func (f *Fabric) authenticate(c *net.TCPConn) {
	c.SetDeadline(time.Now().Add(f.c.Handshake))
	var script *transcript
	var h hello
	w, err := f.wrap(f.ctx, c, false)
	if err == nil {
		script, h, err = receive(w, f.key, f.c.Version)
	}
	if err == errTheyEncrypt {
		refuse(c, greeting)
	}
	f.mu.Lock()
	for i, young := range f.unauthenticated {
		if young == c {
			f.unauthenticated = append(f.unauthenticated[:i], f.unauthenticated[i+1:]...)
			break
		}
	}
	f.mu.Unlock()
	if err == nil {
		err = f.place(&inbound{conn: w, hello: h, script: script})
	}
	if err != nil {
		c.Close()
		f.reject(c.RemoteAddr(), err)
	}
}

// reject records a rejected connection, which may explain why a rank fails to join.
func (f *Fabric) reject(from net.Addr, why error) {
	f.mu.Lock()
	f.lastRejection = fmt.Errorf("rejected a connection from %v: %w", from, why)
	f.mu.Unlock()
	if f.c.Refused != nil {
		f.c.Refused(from, why)
	}
}

// place hands an authenticated inbound connection to the mesh of its generation. It holds the connection if this
// rank has not joined that generation yet, and rejects it if the generation is over or the versions differ.
func (f *Fabric) place(g *inbound) error {
	if g.hello.version != f.c.Version {
		g.script.answer(g.conn, statusVersion, 0)
		err := versionError(f.c.Version, g.hello.version)
		f.mu.Lock()
		m := f.meshes[g.hello.gen]
		f.mu.Unlock()
		if m != nil {
			m.refuse(int(g.hello.from), err)
		}
		return err
	}
	f.mu.Lock()
	m, newest := f.meshes[g.hello.gen], f.newest
	if m == nil && g.hello.gen > newest && g.hello.lane == controlLane && f.ended == nil {
		defer f.mu.Unlock()
		return f.park(g)
	}
	f.mu.Unlock()
	if m == nil {
		g.script.answer(g.conn, statusStale, newest)
		return staleError(g.hello.gen, newest)
	}
	return m.acceptInbound(g)
}

// park holds a connection until this rank joins its generation. If the peer dials again, the new connection
// replaces the old one. The fabric must be locked.
func (f *Fabric) park(g *inbound) error {
	at := parking{g.hello.gen, g.hello.from}
	if old := f.parked[at]; old != nil {
		old.conn.Close()
	} else if len(f.parked) == maxParked {
		g.script.answer(g.conn, statusBusy, f.newest)
		return fmt.Errorf("rank %d is too early for generation %d, and %d other connections are already waiting", g.hello.from, g.hello.gen, maxParked)
	}
	g.conn.SetDeadline(time.Time{})
	f.parked[at] = g
	return nil
}

func versionError(ours, theirs string) error {
	return fmt.Errorf("%w: this rank has version %q, the peer %q; start all ranks from one build", transport.ErrVersion, ours, theirs)
}

func staleError(gen, newest uint64) error {
	if gen == newest {
		return fmt.Errorf("%w: generation %d is over", transport.ErrStale, gen)
	}
	return fmt.Errorf("%w: generation %d is over, this is %d", transport.ErrStale, gen, newest)
}
