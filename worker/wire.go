package worker

import (
	"github.com/gorun-ml/gorun/kernels"
)

// pack multiplies a bucket's gradients by factor in place, and converts them to the lower-precision type in which
// they are sent (State.Wire).
func (b *bucket) pack(factor float32) {
	if factor != 1 {
		kernels.Scale32(b.data, factor)
	}
	kernels.Convert(b.wire, kernels.Of(b.data))
}

// unpack converts a bucket's all-reduced sums from lower precision back to float32, and multiplies them by factor.
func (b *bucket) unpack(factor float32) {
	kernels.Convert(kernels.Of(b.data), b.wire)
	if factor != 1 {
		kernels.Scale32(b.data, factor)
	}
}

// packed returns the gradient buckets that are all-reduced in lower precision. With State.Wire set, these are all
// but the last, which contains the loss.
func (b *buckets) packed() []bucket {
	if b.wire == 0 {
		return nil
	}
	return b.list[:len(b.list)-1]
}

// fit reports whether all summed gradients that were sent as float16 are finite, which means that none overflowed.
// The result is the same on all ranks.
func (b *buckets) fit() bool {
	for i := range b.packed() {
		if w := b.list[i].wire; w.Type == kernels.Float16 && !kernels.FiniteF16(kernels.As[kernels.F16](w)) {
			return false
		}
	}
	return true
}
