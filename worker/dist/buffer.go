package dist

import (
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// packedTypes is the order of the element types in a packed buffer, which keeps both aligned.
var packedTypes = []kernels.Type{kernels.Float64, kernels.Float32}

// blockBytes is the size of a block that stays in the L1 cache between two passes over it.
const blockBytes = 16 << 10

// sumPacked packs vectors into one buffer, and returns the sum over all ranks of weight times that buffer. It takes
// one all-reduce for each element type, and reuses memory if that is large enough. It is collective.
func sumPacked(c *collective.Comm, vectors []kernels.Vector, weight float64, memory []byte) ([]byte, error) {
	size := 0
	for _, v := range vectors {
		size += len(v.Bytes)
	}
	packed := reserve(memory, size)
	for _, t := range packedTypes {
		start := len(packed)
		for _, v := range vectors {
			if v.Type == t {
				packed = appendScaled(packed, v, weight)
			}
		}
		part := kernels.Vector{Type: t, Bytes: packed[start:]}
		if len(part.Bytes) == 0 {
			continue
		}
		if err := c.AllReduce(part, kernels.Sum); err != nil {
			return nil, err
		}
	}
	return packed, nil
}

// appendScaled appends weight times v to packed.
func appendScaled(packed []byte, v kernels.Vector, weight float64) []byte {
	for block := range slices.Chunk(v.Bytes, blockBytes) {
		start := len(packed)
		packed = append(packed, block...)
		if weight == 0 {
			clear(packed[start:]) // multiplying would keep a NaN
		} else {
			kernels.Scale(kernels.Vector{Type: v.Type, Bytes: packed[start:]}, weight)
		}
	}
	return packed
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

// reserve returns an empty slice with room for n bytes. It reuses memory if that is large enough.
func reserve(memory []byte, n int) []byte {
	if cap(memory) < n {
		memory = allocate(n)
	}
	return memory[:0]
}

// resize returns s with length n. It keeps the elements within the capacity of s, so that their memory can be reused.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
