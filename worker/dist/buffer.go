package dist

import (
	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// buffer packs many vectors into one, so that averaging them takes one all-reduce for each element type.
type buffer struct{ memory []byte }

// average replaces each vector with the sum over all ranks of weight times that vector. It is collective.
func (b *buffer) average(c *collective.Comm, vectors []kernels.Vector, weight float64) error {
	for _, t := range []kernels.Type{kernels.Float32, kernels.Float64} {
		var parts [][]byte
		size := 0
		for _, v := range vectors {
			if v.Type == t {
				parts = append(parts, v.Bytes)
				size += len(v.Bytes)
			}
		}
		if size == 0 {
			continue
		}
		if len(b.memory) < size {
			b.memory = allocate(size)
		}
		packed := kernels.Vector{Type: t, Bytes: b.memory[:0]}
		for _, part := range parts {
			packed.Bytes = append(packed.Bytes, part...)
		}
		if weight == 0 {
			clear(packed.Bytes) // multiplying would keep a NaN
		} else {
			kernels.Scale(packed, weight)
		}
		if err := c.AllReduce(packed, kernels.Sum); err != nil {
			return err
		}
		for _, part := range parts {
			packed.Bytes = packed.Bytes[copy(part, packed.Bytes):]
		}
	}
	return nil
}
