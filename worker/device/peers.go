package device

import (
	"errors"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A Key lets other ranks on the same host open the GPU memory that GPU.Expose allocated.
type Key = cuda.Key

// MostPeers is the maximum number of ranks on a host that can all-reduce directly between their GPUs.
const MostPeers = cuda.MostPeers

// peers is the state of the peer-to-peer all-reduce, in which the GPUs of one host sum their exposed memory without
// going through host memory:
//
//	rank 0   a0 b0 ──► a0+a1 ─────────► a b
//	                        ╲  ╱
//	rank 1   a1 b1 ──► b0+b1 ─────────► a b
type peers struct {
	own    cuda.Pointer
	bytes  int
	rank   int
	places []cuda.Pointer       // each rank's exposed memory
	mapped []*cuda.SharedMemory // the memory behind places, which stays valid if a rank dies
	shares []share
	sums   block // staging for this rank's reduced shares, to and from the host
}

// Expose is like [GPU.Hold], but allocates the arrays' GPU buffers in memory that the GPUs of other ranks on this
// host can access. It returns the key that those ranks pass to [GPU.Meet]. All ranks must pass arrays
// of the same lengths in the same order.
func (g *GPU) Expose(arrays [][]byte) (key Key, err error) {
	leave, err := g.enter()
	if err != nil {
		return key, err
	}
	defer leave()
	var b block
	for _, x := range arrays {
		b.add(len(x) / 4)
	}
	p := &g.peers
	p.bytes = 4 * b.size
	memory, key, err := g.device.AllocShared(p.bytes)
	if err != nil {
		return key, g.wrap(err)
	}
	p.own, p.mapped = memory.Pointer, append(p.mapped, memory)
	b = block{}
	for _, x := range arrays {
		g.mirrors.insert(mirror{host: uintptr(unsafe.Pointer(&x[0])), bytes: len(x), at: p.own.At(b.add(len(x) / 4)), exposed: true})
	}
	g.version++
	return key, nil
}

// Meet opens the GPU memory that the other ranks on this host have allocated with Expose. The slice keys holds each
// rank's key, and rank is this rank's index in it.
func (g *GPU) Meet(rank int, keys []Key) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	p := &g.peers
	p.rank, p.places = rank, make([]cuda.Pointer, len(keys))
	p.places[rank] = p.own
	for i, key := range keys {
		if i == rank {
			continue
		}
		memory, err := g.device.OpenShared(key)
		if err != nil {
			return g.wrap(err)
		}
		p.places[i], p.mapped = memory.Pointer, append(p.mapped, memory)
	}
	return nil
}

// Sum all-reduces the arrays passed to Expose directly between the GPUs of this host, and waits for this rank's
// part of the work. The result is complete once Sum has returned on all ranks, and is bitwise identical on all of
// them.
func (g *GPU) Sum() error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := cuda.SumPeers(g.compute, g.peers.places, g.peers.rank, g.peers.bytes/4); err != nil {
		return g.wrap(err)
	}
	return g.synchronize()
}

// Part disconnects this GPU from the peer-to-peer all-reduce between the GPUs of its host. It undoes the calls of
// [GPU.Divide], [GPU.Meet] and [GPU.Expose].
func (g *GPU) Part() error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	p := &g.peers
	for _, memory := range p.mapped {
		err = errors.Join(err, memory.Close())
	}
	err = errors.Join(err, p.sums.free(g.device))
	p.own, p.places, p.mapped, p.shares = 0, nil, nil, nil
	g.mirrors = g.mirrors.hidden()
	g.version++
	return g.wrap(err)
}
