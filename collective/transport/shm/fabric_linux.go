package shm

import (
	"context"
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
)

// Fabric implements [transport.Fabric] by combining a process's shared memory with a TCP fabric.
type Fabric struct {
	inner *tcp.Fabric
	c     Config
	arena *arena // nil if shared memory is not available
	none  error  // why arena is nil

	mu       sync.Mutex // held while joining and closing
	closed   bool
	last     *Mesh
	open     map[nonce]*memory  // mapped arenas of local peers
	mappedBy map[string]process // processes that may have mapped this arena, by peer address
	rings    map[nonce]*ringer  // one per local peer
	bells    bells
}

// New returns a fabric that adds shared memory to inner. Closing the fabric also closes inner.
func New(inner *tcp.Fabric, c Config) (*Fabric, error) {
	c, err := c.complete()
	if err != nil {
		return nil, err
	}
	f := &Fabric{inner: inner, c: c, open: map[nonce]*memory{}, mappedBy: map[string]process{}, rings: map[nonce]*ringer{}}
	if c.Forbid {
		f.none = fmt.Errorf("shared memory is disabled")
		return f, nil
	}
	f.arena, f.none = newArena(c.Reach)
	if f.none != nil && c.Require {
		return nil, fmt.Errorf("cannot create shared memory: %w", f.none)
	}
	return f, nil
}

// Addr returns the address that the tcp fabric listens on.
func (f *Fabric) Addr() string { return f.inner.Addr() }

// Alloc returns zeroed memory that is shared with the ranks on this host, if shared memory is available. The memory
// is valid until it is freed or the fabric is closed.
func (f *Fabric) Alloc(bytes int) ([]byte, error) {
	if f.arena == nil || bytes <= 0 {
		return transport.Pages(bytes)
	}
	b, err := f.arena.alloc(bytes, true)
	if err != nil {
		return nil, err
	}
	return f.arena.bytes(b.data, bytes)[:bytes:bytes], nil
}

// Free releases memory. p must be exactly a slice returned by Alloc.
func (f *Fabric) Free(p []byte) error {
	if f.arena == nil || len(p) == 0 {
		return nil
	}
	b, at, ok := f.arena.place(p)
	if !ok || at != b.data || uint64(len(p)) != b.bytes {
		return fmt.Errorf("cannot free %d bytes: not a whole block returned by Alloc", len(p))
	}
	return f.arena.free(b)
}

// Mesh joins generation gen as rank self. It invalidates all slices of peers' memory that were obtained from the
// previous mesh.
func (f *Fabric) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	inner, err := f.inner.Mesh(ctx, gen, self, peers)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	m := &Mesh{
		fabric: f, inner: inner.(*tcp.Mesh), arena: f.arena, gen: gen, epoch: gen << 32, self: self,
		sharing: []int{self}, lanes: map[laneKey]*lane{},
	}
	if err := f.share(m, peers); err != nil {
		err = m.inner.Fail(err)
		m.inner.Close(err)
		return nil, err
	}
	m.start()
	f.last = m
	return m, nil
}

// Kill simulates a process crash by closing all connections without notifying the peers.
func (f *Fabric) Kill() { f.inner.Kill() }

// Close closes the listener and the remaining meshes, and releases the shared memory.
func (f *Fabric) Close() error {
	err := f.inner.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return err
	}
	f.closed = true
	if f.last != nil {
		f.last.watch.Wait()
		f.last.settle()
	}
	f.forget(nil)
	f.bells.close()
	if f.arena != nil {
		e := f.arena.close()
		if err == nil {
			err = e
		}
	}
	return err
}
