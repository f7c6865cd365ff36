// Package faulty injects faults into transports. The faults are deterministic for a given seed.
//
// [Wrap] injects faults into the frames of any transport. [Stream] injects them into the underlying byte stream.
package faulty

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A Plan describes the faults to inject into the frames that a rank sends. The zero Plan injects none.
type Plan struct {
	Seed           uint64
	Delay          time.Duration // maximum random delay per frame
	BytesPerSecond float64       // simulated link bandwidth
	ResetAfter     uint64        // number of frames sent before the connection breaks
	StallAfter     uint64        // number of frames sent before one stalls
	StallFor       time.Duration // length of the stall; 0 means until the mesh closes

	// Made, if not nil, is called when the connection breaks or a frame stalls.
	Made func()

	// Window enables shared memory if the transport supports it. For fault injection, each call of
	// transport.Board.Publish then counts as sending a frame of transport.NoteBytes bytes. If Window is false, all
	// data is sent as frames.
	Window bool
}

// Wrap returns a fabric that behaves like f, but injects the faults in p into the frames that it sends.
func Wrap(f transport.Fabric, p Plan) transport.Fabric { return &fabric{Fabric: f, plan: p} }

type fabric struct {
	transport.Fabric
	plan Plan
	sent atomic.Uint64 // number of frames
}

type mesh struct {
	transport.Mesh
	fabric *fabric
	peers  []transport.Peer

	mu    sync.Mutex
	flows map[transport.Flow]*flow
}

type conn struct {
	transport.Conn
	mesh *mesh
	peer transport.Peer
}

// Kill simulates a crash of the fabric's process. The wrapped fabric must have a Kill method.
func (f *fabric) Kill() { f.Fabric.(interface{ Kill() }).Kill() }

func (f *fabric) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	m, err := f.Fabric.Mesh(ctx, gen, self, peers)
	if err != nil {
		return nil, err
	}
	wrapped := &mesh{Mesh: m, fabric: f, peers: peers, flows: map[transport.Flow]*flow{}}
	if reach, ok := m.(transport.Window); ok && f.plan.Window {
		return &window{mesh: wrapped, reach: reach, self: self}, nil
	}
	return wrapped, nil
}

// Done returns a channel that is closed when the mesh closes or fails.
func (m *mesh) Done() <-chan struct{} { return m.Mesh.(interface{ Done() <-chan struct{} }).Done() }

// Err returns the reason that the mesh closed.
func (m *mesh) Err() error { return m.Mesh.(interface{ Err() error }).Err() }

func (m *mesh) Conn(peer, lane int) (transport.Conn, error) {
	c, err := m.Mesh.Conn(peer, lane)
	if err != nil {
		return nil, err
	}
	plain := conn{Conn: c, mesh: m, peer: m.peer(peer)}
	inner, ok := c.(transport.Flow)
	if !ok {
		return plain, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.flows[inner] == nil {
		m.flows[inner] = &flow{conn: plain, inner: inner}
	}
	return m.flows[inner], nil
}

func (m *mesh) peer(rank int) transport.Peer {
	return m.peers[slices.IndexFunc(m.peers, func(p transport.Peer) bool { return p.Rank == rank })]
}

// Unwrap returns the underlying connection.
func (c conn) Unwrap() transport.Conn { return c.Conn }

// Send injects the faults that the [Plan] specifies, and then sends the frame.
func (c conn) Send(tag transport.Tag, p []byte) error {
	if err := c.mesh.hold(c.peer, len(p)); err != nil {
		return err
	}
	return c.Conn.Send(tag, p)
}

// hold injects the Plan's faults before one frame of the given size is sent to peer. It may delay the frame or
// break the connection.
func (m *mesh) hold(peer transport.Peer, bytes int) error {
	plan := &m.fabric.plan
	n := m.fabric.sent.Add(1)
	if plan.Made != nil && (plan.ResetAfter > 0 && n == plan.ResetAfter+1 || plan.StallAfter > 0 && n == plan.StallAfter+1) {
		plan.Made()
	}
	if plan.ResetAfter > 0 && n > plan.ResetAfter {
		m.Close(&transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: transport.ErrLost})
		return m.Err()
	}
	var held time.Duration
	if plan.BytesPerSecond > 0 {
		held = time.Duration(float64(bytes) / plan.BytesPerSecond * float64(time.Second))
	}
	if plan.Delay > 0 {
		held += time.Duration(mix(plan.Seed+n) % uint64(plan.Delay))
	}
	if plan.StallAfter > 0 && n == plan.StallAfter+1 {
		held += plan.StallFor
		if plan.StallFor == 0 {
			<-m.Done()
		}
	}
	if held > 0 {
		timer := time.NewTimer(held)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-m.Done():
		}
	}
	return nil
}

// mix is the splitmix64 finalizer. It maps x to a pseudorandom number.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
