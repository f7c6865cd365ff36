package inproc

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective/transport"
)

var _ transport.Window = (*Mesh)(nil)

// Sharing returns the ranks on this host.
func (m *Mesh) Sharing() []int {
	var ranks []int
	for _, p := range m.peers {
		if p.Host == m.host(m.self) {
			ranks = append(ranks, p.Rank)
		}
	}
	slices.Sort(ranks)
	return ranks
}

// Alloc calls [Fabric.Alloc].
func (m *Mesh) Alloc(bytes int) ([]byte, error) { return m.fabric.Alloc(bytes) }

// Free calls [Fabric.Free].
func (m *Mesh) Free(p []byte) error { return m.fabric.Free(p) }

// Place returns the location of p in this rank's shared memory.
func (m *Mesh) Place(p []byte) (at uint64, ok bool) {
	return address(p), m.fabric.shared.bytes(address(p), len(p)) != nil
}

// Memory returns n bytes of the shared memory of a rank on this host.
func (m *Mesh) Memory(rank int, at uint64, n int) ([]byte, error) {
	other := m.sharing(rank)
	if other == nil {
		return nil, fmt.Errorf("rank %d does not share memory with rank %d in generation %d", rank, m.self, m.gen)
	}
	p := other.fabric.shared.bytes(at, n)
	if p == nil {
		return nil, fmt.Errorf("rank %d has no allocation of %d bytes at %d", rank, n, at)
	}
	return p, nil
}

// sharing returns the mesh of rank, or nil if that rank is on another host.
func (m *Mesh) sharing(rank int) *Mesh {
	if rank == m.self {
		return m
	}
	if m.host(rank) != m.host(m.self) {
		return nil
	}
	return m.met[rank]
}
