package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// magnitude emits a kernel that finds the largest absolute value among float32s. With the sign cleared, the bit
// patterns sort like the values, followed by infinity and then NaNs.
func (w *writer) magnitude() {
	w.Begin("magnitudeFloat32", "func(src *byte, n int) uint32", "returns the largest bits, without the sign, of n elements, a multiple of 16.")
	src := w.pointer("src", chunk*4)
	unsigned := w.constant32(0x7FFF_FFFF)
	var most [assembly.Turns]reg.VecVirtual // independent accumulators avoid a dependency chain
	for i := range most {
		most[i] = w.constant32(0)
	}
	w.loop(chunk, []pointer{src}, func(i int) {
		for k := 0; k < chunk*4; k += w.Width {
			w.VPMAXUD(w.and(unsigned, w.load(src.at(i).Offset(k))), most[i], most[i])
		}
	})
	for _, other := range most[1:] {
		w.VPMAXUD(other, most[0], most[0])
	}
	w.Store(w.largest(most[0]), w.ReturnIndex(0))
	w.End()
}

// largest returns the maximum of a vector's 32-bit elements. It repeatedly folds the upper half onto the lower
// half.
func (w *writer) largest(v reg.VecVirtual) reg.GPVirtual {
	other := w.YMM()
	if w.Wide() {
		w.VEXTRACTI64X4(operand.U8(1), v, other)
		w.VPMAXUD(other, v.AsY(), v.AsY())
	}
	w.VEXTRACTI128(operand.U8(1), v.AsY(), other.AsX())
	w.VPMAXUD(other.AsX(), v.AsX(), v.AsX())
	for _, order := range []operand.U8{0b11_10, 0b01} {
		w.VPSHUFD(order, v.AsX(), other.AsX())
		w.VPMAXUD(other.AsX(), v.AsX(), v.AsX())
	}
	r := w.GP32()
	w.VMOVD(v.AsX(), r)
	return r
}
