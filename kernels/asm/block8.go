package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// The size of a block in the Block8 quantized format: 31 one-byte values, followed by one byte for their shared
// exponent.
const (
	blockNumbers = 31
	blockBytes   = 32
)

// blocks emits the Block8 kernels, which match the Go code in kernels/block8.go. The 31 values are loaded as whole
// vectors, so the last vector overlaps the previous one.
func (w *writer) blocks() {
	w.Begin("sumBlock8", "func(dst, a, b *byte, n int)", "reduces n bytes, a multiple of 32.")
	dst, a, b := w.pointer("dst", blockBytes), w.pointer("a", blockBytes), w.pointer("b", blockBytes)
	unsigned := w.constant32(0x7FFF_FFFF)
	w.loop(blockBytes, []pointer{dst, a, b}, func(i int) {
		x, y := w.fromBlock(a.at(i)), w.fromBlock(b.at(i))
		for k := range x {
			w.VADDPS(y[k], x[k], x[k])
		}
		w.toBlock(x, unsigned, dst.at(i))
	})
	w.End()

	w.Begin("float32ToBlock8", "func(dst *byte, src *float32, n int)", "encodes n blocks.")
	dst, src := w.pointer("dst", blockBytes), w.pointer("src", 4*blockNumbers)
	unsigned = w.constant32(0x7FFF_FFFF)
	w.loop(1, []pointer{dst, src}, func(i int) {
		var x []reg.VecVirtual
		for _, first := range w.spans() {
			x = append(x, w.load(src.at(i).Offset(4*first)))
		}
		w.toBlock(x, unsigned, dst.at(i))
	})
	w.End()

	w.Begin("block8ToFloat32", "func(dst *float32, src *byte, n int)", "decodes n blocks.")
	dst, src = w.pointer("dst", 4*blockNumbers), w.pointer("src", blockBytes)
	w.loop(1, []pointer{dst, src}, func(i int) {
		for k, x := range w.fromBlock(src.at(i)) {
			w.store(x, dst.at(i).Offset(4*w.spans()[k]))
		}
	})
	w.End()
}

// spans returns the start index of each SIMD vector of float32s that is needed to cover the 31 values of a Block8
// block. The last vector overlaps the previous one.
func (w *writer) spans() (first []int) {
	lanes := w.Width / 4
	for at := 0; at < blockNumbers; at += lanes {
		first = append(first, min(at, blockNumbers-lanes))
	}
	return first
}

func (w *writer) fromBlock(m operand.Mem) (x []reg.VecVirtual) {
	exponent := w.GP32()
	w.MOVBLZX(m.Offset(blockNumbers), exponent)
	w.SHLL(operand.U8(23), exponent)
	unit := w.broadcast32(exponent)
	for _, first := range w.spans() {
		v := w.Vector()
		w.VPMOVSXBD(m.Offset(first), v)
		w.VCVTDQ2PS(v, v)
		w.VMULPS(unit, v, v)
		x = append(x, v)
	}
	return x
}

// toBlock emits code that quantizes the 31 float32 values in the registers x and stores them as a Block8 block at
// address m. The code overwrites x. unsigned is a mask that clears the sign bits.
func (w *writer) toBlock(x []reg.VecVirtual, unsigned reg.VecVirtual, m operand.Mem) {
	most := w.and(unsigned, x[0])
	for _, v := range x[1:] {
		w.VPMAXUD(w.and(unsigned, v), most, most)
	}
	const lowest = 6
	exponent, other := w.largest(most), w.GP32()
	w.SHRL(operand.U8(23), exponent)
	w.MOVL(operand.U32(lowest), other)
	w.CMPL(exponent, other)
	w.CMOVLCS(other, exponent)
	w.MOVL(operand.U32(254+lowest), other)
	w.SUBL(exponent, other)
	w.SHLL(operand.U8(23), other)
	factor := w.broadcast32(other)
	w.SUBL(operand.U8(lowest), exponent)
	for k, first := range w.spans() {
		v := x[k]
		w.VMULPS(factor, v, v)
		w.VCVTPS2DQ(v, v)
		w.storeBytes(v, m.Offset(first))
	}
	w.MOVB(exponent.As8(), m.Offset(blockNumbers))
}

// storeBytes stores a vector of 32-bit integers as bytes, with saturation.
func (w *writer) storeBytes(v reg.VecVirtual, m operand.Mem) {
	if w.Wide() {
		w.VPMOVSDB(v, m)
		return
	}
	upper := w.XMM()
	w.VEXTRACTI128(operand.U8(1), v, upper)
	w.VPACKSSDW(upper, v.AsX(), upper)
	w.VPACKSSWB(upper, upper, upper)
	w.VMOVQ(upper, m)
}
