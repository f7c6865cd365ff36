package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// lanes is the number of partial sums that the sum-of-squares kernel keeps. It is the same for AVX2 and AVX-512.
const lanes = 32

// squares emits the sum-of-squares kernel, which adds the square of element i to the float64 partial sum i mod 32.
// The square of a float32 is exact in float64, so using FMA does not change the result.
func (w *writer) squares() {
	w.Begin("squares", "func(x *float32, n int, sums *float64)", "adds the squares of n elements, a multiple of 32, to 32 sums.")
	x, at := w.Argument("x"), w.Argument("sums")
	each := w.Width / 8
	sums := make([]reg.VecVirtual, lanes/each)
	for i := range sums {
		sums[i] = w.Vector()
		w.VMOVUPD(operand.Mem{Base: at, Disp: i * w.Width}, sums[i])
	}
	w.Loop(lanes, func(turn int) {
		for i := range sums {
			v := w.Vector()
			w.VCVTPS2PD(operand.Mem{Base: x, Disp: turn*lanes*4 + i*each*4}, v)
			w.VFMADD231PD(v, v, sums[i])
		}
	}, func(turns int) { w.ADDQ(operand.I32(turns*lanes*4), x) })
	for i := range sums {
		w.VMOVUPD(sums[i], operand.Mem{Base: at, Disp: i * w.Width})
	}
	w.End()
}
