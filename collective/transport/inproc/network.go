// Package inproc is a transport for ranks that run as goroutines in one process.
//
// Large frames are passed by reference: the sender blocks while the receiver copies or reduces directly from the
// sender's memory. All blocking uses condition variables, so ranks can run in a synctest bubble.
package inproc

import (
	"context"
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A Network is a simulated in-process network, on which fabrics (one per simulated process) find each other by
// name.
type Network struct {
	mu      sync.Mutex // also guards the fabrics' fields and which meshes have joined
	changed sync.Cond  // signaled when a fabric or mesh is added or removed
	fabrics map[string]*Fabric
}

// NewNetwork returns an empty network.
func NewNetwork() *Network {
	n := &Network{fabrics: map[string]*Fabric{}}
	n.changed.L = &n.mu
	return n
}

// Fabric returns a new fabric whose address is name. It replaces any earlier fabric with that name, like a process
// that reuses the port of a dead one.
func (n *Network) Fabric(name string) *Fabric {
	f := &Fabric{net: n, name: name, meshes: map[uint64]*Mesh{}}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fabrics[name] = f
	n.changed.Broadcast()
	return f
}

// Fabric implements [transport.Fabric]. It represents one process on the network.
type Fabric struct {
	net    *Network
	name   string
	shared memory

	// guarded by net.mu
	ended  error            // nil while the fabric is open
	newest uint64           // generation last joined
	last   *Mesh            // mesh of generation newest
	meshes map[uint64]*Mesh // joined or joining, by generation
}

// Addr returns the fabric's name.
func (f *Fabric) Addr() string { return f.name }

// Alloc returns zeroed memory.
func (f *Fabric) Alloc(bytes int) ([]byte, error) { return f.shared.alloc(bytes) }

// Free releases memory returned by Alloc.
func (f *Fabric) Free(p []byte) error { return f.shared.free(p) }

// Close closes the fabric and its remaining meshes.
func (f *Fabric) Close() error {
	for _, m := range f.end(transport.ErrClosed) {
		m.Close(nil)
	}
	return nil
}

// Kill simulates a crash of the fabric's process. Peers get no notification and see a lost connection.
func (f *Fabric) Kill() {
	for _, m := range f.end(errKilled) {
		m.fail(errKilled)
	}
}

var errKilled = fmt.Errorf("%w: the fabric was killed", transport.ErrLost)

func (f *Fabric) end(why error) []*Mesh {
	f.net.mu.Lock()
	defer f.net.mu.Unlock()
	if f.ended == nil {
		f.ended = why
	}
	var left []*Mesh
	for _, m := range f.meshes {
		left = append(left, m)
	}
	f.net.changed.Broadcast()
	return left
}

// Mesh joins generation gen as rank self.
func (f *Fabric) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	n := f.net
	wake := context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})
	defer wake()

	m := newMesh(f, gen, self, peers)
	n.mu.Lock()
	switch {
	case f.ended != nil:
		n.mu.Unlock()
		return nil, f.ended
	case gen <= f.newest:
		n.mu.Unlock()
		return nil, fmt.Errorf("%w: cannot join generation %d, this rank is in %d", transport.ErrStale, gen, f.newest)
	}
	f.newest, f.last = gen, m
	f.meshes[gen] = m
	n.changed.Broadcast()
	err := m.join(ctx)
	n.mu.Unlock()

	if err != nil {
		m.fail(err)
		m.Close(err)
		return nil, err
	}
	m.stop = context.AfterFunc(ctx, func() { m.fail(context.Cause(ctx)) })
	return m, nil
}

// join waits until every peer has created its mesh for the same generation as m. The network must be locked.
func (m *Mesh) join(ctx context.Context) error {
	for {
		if err := m.Err(); err != nil {
			return err // a peer aborted or was lost after it joined
		}
		missing, err := m.findPeers()
		if err != nil || len(missing) == 0 {
			return err
		}
		if ctx.Err() != nil {
			return &transport.JoinError{Generation: m.gen, Missing: missing, Err: context.Cause(ctx)}
		}
		m.fabric.net.changed.Wait()
	}
}

// findPeers records the meshes of the peers that have joined, and returns the peers that have not. The network must
// be locked.
func (m *Mesh) findPeers() (missing []transport.Peer, err error) {
	for _, p := range m.peers {
		if p.Rank == m.self || m.met[p.Rank] != nil {
			continue
		}
		f := m.fabric.net.fabrics[p.Addr]
		switch {
		case f == nil:
			missing = append(missing, p)
		case f.ended != nil:
			return nil, &transport.PeerError{Rank: p.Rank, Host: p.Host, Err: transport.ErrLost}
		case f.newest > m.gen:
			return nil, &transport.PeerError{Rank: p.Rank, Host: p.Host, Err: fmt.Errorf(
				"%w: generation %d is over, this is %d", transport.ErrStale, m.gen, f.newest)}
		case f.newest == m.gen && f.meshes[m.gen] == nil:
			return nil, f.last.gone(p)
		case f.newest == m.gen && f.meshes[m.gen].self == p.Rank:
			m.met[p.Rank] = f.meshes[m.gen]
		default:
			missing = append(missing, p)
		}
	}
	return missing, nil
}
