package main

import "github.com/mmcloughlin/avo/operand"

// comparisons emits the kernels that compare two arrays element-wise.
func (w *writer) comparisons() {
	for _, c := range []struct {
		name, symbol string
		predicate    operand.U8
	}{
		{"less", "<", less},
		{"lessEqual", "≤", lessEqual},
		{"equal", "=", equal},
		{"notEqual", "≠", notEqual},
	} {
		w.Begin(c.name, "func(dst, x, y *float32, n int)", "computes 1 where x "+c.symbol+" y, and 0 elsewhere.")
		dst, x, y, one := w.Argument("dst"), w.Argument("x"), w.Argument("y"), w.number(1)
		w.loop(w.Argument("n"), 4, func(p place) {
			holds := w.compare(w.load(x, p), c.predicate, w.load(y, p))
			w.store(w.where(holds, one), dst, p)
		})
		w.End()
	}
}
