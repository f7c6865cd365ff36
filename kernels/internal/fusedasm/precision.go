package main

import "github.com/mmcloughlin/avo/operand"

func (w *writer) addWidened() {
	w.Begin("addWidened", "func(to *float64, from *float32, n int)", "adds n elements, a multiple of 4.")
	to, from := w.Argument("to"), w.Argument("from")
	w.Loop(w.Width/8, func(i int) {
		sum := operand.Mem{Base: to, Disp: i * w.Width}
		x := w.unary(w.VCVTPS2PD, operand.Mem{Base: from, Disp: i * w.Width / 2})
		w.VMOVUPD(w.Binary(w.VADDPD, sum, x), sum)
	}, func(vectors int) {
		w.ADDQ(operand.I32(vectors*w.Width), to)
		w.ADDQ(operand.I32(vectors*w.Width/2), from)
	})
	w.End()
}

// finite relies on x − x, which has no bit set if x is finite, and is NaN otherwise.
func (w *writer) finite() {
	w.Begin("finite", "func(x *float64, n int) bool", "reports whether n elements, a multiple of 4, are all finite.")
	x, bits := w.Argument("x"), w.zero()
	w.Loop(w.Width/8, func(i int) {
		v := w.unary(w.VMOVUPD, operand.Mem{Base: x, Disp: i * w.Width})
		w.VORPD(w.Binary(w.VSUBPD, v, v), bits, bits)
	}, func(vectors int) { w.ADDQ(operand.I32(vectors*w.Width), x) })
	w.VPTEST(bits, bits)
	w.SETEQ(w.Address(w.ReturnIndex(0)))
	w.End()
}
