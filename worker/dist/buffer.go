package dist

import (
	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// packedTypes is the order of the element types in a packed buffer, which keeps both aligned.
var packedTypes = []kernels.Type{kernels.Float64, kernels.Float32}

// sumPacked packs vectors into one buffer, and returns the sum over all ranks of weight times that buffer. It takes
// one all-reduce for each element type, and reuses memory if that is large enough. It is collective.
func sumPacked(c *collective.Comm, vectors []kernels.Vector, weight float64, memory []byte) ([]byte, error) {
	size := 0
	for _, v := range vectors {
		size += len(v.Bytes)
	}
	if cap(memory) < size {
		memory = allocate(size)
	}
	packed := memory[:0]
	for _, t := range packedTypes {
		start := len(packed)
		for _, v := range vectors {
			if v.Type == t {
				packed = append(packed, v.Bytes...)
			}
		}
		part := kernels.Vector{Type: t, Bytes: packed[start:]}
		switch {
		case len(part.Bytes) == 0:
			continue
		case weight == 0:
			clear(part.Bytes) // multiplying would keep a NaN
		default:
			kernels.Scale(part, weight)
		}
		if err := c.AllReduce(part, kernels.Sum); err != nil {
			return nil, err
		}
	}
	return packed, nil
}

// unpack copies a result of sumPacked into vectors. An empty result leaves them unchanged.
func unpack(vectors []kernels.Vector, packed []byte) {
	for _, t := range packedTypes {
		for _, v := range vectors {
			if v.Type == t {
				packed = packed[copy(v.Bytes, packed):]
			}
		}
	}
}

// allocate returns n bytes that are aligned for any element type.
func allocate(n int) []byte { return kernels.Of(make([]int64, (n+7)/8)).Bytes[:n] }
