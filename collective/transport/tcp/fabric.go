// Package tcp is a transport that connects the ranks of a job over TCP. Start with [Listen].
//
// A pair of ranks has one control connection, which detects failures, and one connection for each lane in use. In a
// job with more than 16 ranks, a pair connects only when it first needs a lane.
// Every connection starts with a handshake in which both sides prove that they know the job's secret. When a
// generation fails, the surviving ranks reuse their connections for the next one.
//
// By default, frames are sent in plaintext, with checksums between different hosts. [Fabric.Encrypt] encrypts all
// traffic.
package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/internal/ranktree"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// Fabric implements [transport.Fabric]. It listens for peers and creates meshes.
type Fabric struct {
	c        Config
	key      []byte
	dense    int // the most ranks for which all pairs connect at the start
	listener *net.TCPListener
	ctx      context.Context // canceled when the fabric closes
	cancel   context.CancelCauseFunc
	work     sync.WaitGroup // the accept loop and handshakes

	ends atomic.Pointer[pinned.Ends] // TLS configurations; nil if encryption is off

	mu              sync.Mutex
	ended           error
	newest          uint64           // generation last joined
	meshes          map[uint64]*Mesh // open meshes, by generation
	unauthenticated []net.Conn       // connections not yet authenticated, oldest first
	parked          map[parking]*inbound
	bonds           map[string]*bond // idle connections from the last mesh, by peer address
	lastRejection   error            // the last rejected connection since a mesh was joined
}

// Listen returns a fabric that listens on c.Listen.
func Listen(c Config) (*Fabric, error) {
	c, err := c.complete()
	if err != nil {
		return nil, err
	}
	key, err := jobKey(c.Secret, c.Job)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return nil, err
	}
	f := &Fabric{
		c: c, key: key, dense: ranktree.Flat, listener: listener.(*net.TCPListener),
		meshes: map[uint64]*Mesh{}, parked: map[parking]*inbound{}, bonds: map[string]*bond{},
	}
	if c.Encrypt {
		f.Encrypt()
	}
	f.ctx, f.cancel = context.WithCancelCause(context.Background())
	f.work.Go(f.accept)
	return f, nil
}

// Addr returns the address that the fabric listens on.
func (f *Fabric) Addr() string { return f.listener.Addr().String() }

// Alloc returns zeroed memory.
func (f *Fabric) Alloc(bytes int) ([]byte, error) { return transport.Pages(bytes) }

// Free does nothing, because the memory is garbage collected.
func (f *Fabric) Free([]byte) error { return nil }

// Close closes the listener and the remaining meshes.
func (f *Fabric) Close() error { return f.end(transport.ErrClosed) }

// Kill simulates a process crash by closing all connections without notifying the peers.
func (f *Fabric) Kill() { f.end(errKilled) }

var errKilled = fmt.Errorf("%w: the fabric was killed", transport.ErrLost)

func (f *Fabric) end(why error) error {
	f.mu.Lock()
	if f.ended == nil {
		f.ended = why
	}
	var left []*Mesh
	for _, m := range f.meshes {
		left = append(left, m)
	}
	for _, c := range f.unauthenticated {
		c.Close()
	}
	for at, g := range f.parked {
		g.conn.Close()
		delete(f.parked, at)
	}
	f.release()
	f.mu.Unlock()

	err := f.listener.Close()
	f.cancel(why)
	for _, m := range left {
		m.fail(why)
	}
	for _, m := range left {
		m.Close(why)
	}
	f.work.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Mesh joins generation gen as rank self.
func (f *Fabric) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	m, err := newMesh(f, gen, self, peers)
	if err != nil {
		return nil, err
	}
	guests, late, err := f.open(m)
	if err != nil {
		m.cancel(err)
		m.alarm.close()
		return nil, err
	}
	for _, g := range late {
		g.conn.SetDeadline(time.Now().Add(f.c.Handshake))
		g.script.answer(g.conn, statusStale, gen)
		g.conn.Close()
	}
	for _, g := range guests {
		if m.acceptInbound(g) != nil {
			g.conn.Close()
		}
	}
	if err := m.join(ctx); err != nil {
		m.Close(err)
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastRejection = nil
	return m, nil
}

// open registers the new mesh m and gives it the idle connections kept from the previous generation. It also
// returns the inbound connections that have been waiting for this rank. Those in guests are for m's generation.
// Those in late are for earlier generations, which this rank has skipped.
func (f *Fabric) open(m *Mesh) (guests, late []*inbound, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended != nil {
		return nil, nil, f.ended
	}
	if m.gen <= f.newest {
		return nil, nil, fmt.Errorf("%w: cannot join generation %d, this rank is in %d", transport.ErrStale, m.gen, f.newest)
	}
	f.newest = m.gen
	f.meshes[m.gen] = m
	f.inherit(m)
	for at, g := range f.parked {
		switch {
		case at.gen > m.gen:
			continue
		case at.gen == m.gen:
			guests = append(guests, g)
		default:
			late = append(late, g)
		}
		delete(f.parked, at)
	}
	return guests, late, nil
}

// forget removes m from the fabric's table of open meshes.
func (f *Fabric) forget(m *Mesh) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.meshes, m.gen)
}
