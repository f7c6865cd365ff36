package probe

import (
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// measureFold times a local reduction on one rank while all other ranks are idle.
func (p *prober) measureFold() error {
	if p.at != 0 {
		return nil
	}
	for i, bytes := range sizes[folding] {
		p.times[folding][i] = best(func() {
			kernels.Fold(kernels.Sum, kernels.Float32, p.recv[:bytes], p.send[:bytes])
		})
	}
	return nil
}

// memory measures memory bandwidth with all ranks of a host running concurrently. They sum vectors in shared memory
// if they have it, and otherwise copy private buffers.
func (p *prober) memory() error {
	w, shares := p.shared()
	copies := p.at >= 0 && !shares
	longest := share(copying, len(sizes[copying])-1, len(p.host))
	var src, dst []byte
	if copies {
		src, dst = make([]byte, longest), make([]byte, longest)
		for at := 0; at < longest; at += 4096 { // untouched pages all map to the same zero page
			src[at], dst[at] = 1, 1
		}
	}
	for _, kind := range []int{cached, copying} {
		if _, err := p.tree.barrier(0); err != nil { // ranks on other hosts join this barrier too
			return err
		}
		for i := range sizes[kind] {
			bytes := share(kind, i, len(p.host))
			if copies {
				p.times[kind][i] = best(func() { copy(dst[:bytes], src[:bytes]) })
			}
		}
	}
	if shares {
		return p.sums(w)
	}
	return nil
}

// best returns the shortest time of f in seconds, over two runs after a warm-up.
func best(f func()) float64 {
	f()
	took := make([]float64, 2)
	for i := range took {
		start := time.Now()
		f()
		took[i] = time.Since(start).Seconds()
	}
	return slices.Min(took)
}
