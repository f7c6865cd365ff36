package main

import (
	"math"

	"github.com/mmcloughlin/avo/reg"
)

// sums emits the kernels that reduce an array to one value. They use at least 32 partial sums to limit rounding
// error.
func (w *writer) sums() {
	w.sum("sum", "func(x *float32, n int) float32", "returns the sum of x.", func() func(p place, acc vector) {
		x := w.Argument("x")
		return func(p place, acc vector) { w.VADDPS(w.load(x, p), acc, acc) }
	})
	w.sum("sumSquares", "func(x *float32, n int) float32", "adds up the squares.", func() func(p place, acc vector) {
		x := w.Argument("x")
		return func(p place, acc vector) {
			v := w.load(x, p)
			w.VFMADD231PS(v, v, acc)
		}
	})
	w.sum("sumDeviations", "func(x *float32, mean float32, n int) float32", "adds up the squares of x − mean.", func() func(p place, acc vector) {
		x, mean := w.Argument("x"), w.Copies("mean")
		return func(p place, acc vector) {
			d := w.inside(w.sub(w.load(x, p), mean), p)
			w.VFMADD231PS(d, d, acc)
		}
	})
	w.sum("dot", "func(x, y *float32, n int) float32", "adds up the products.", func() func(p place, acc vector) {
		x, y := w.Argument("x"), w.Argument("y")
		return func(p place, acc vector) { w.VFMADD231PS(w.load(y, p), w.load(x, p), acc) }
	})

	w.Begin("largest", "func(x *float32, n int) float32", "returns the maximum: −∞ if n is 0, and NaN if x contains a NaN.")
	x := w.Argument("x")
	w.setResult(w.largest(x, w.Argument("n")), 0)
	w.End()
}

// sum emits a kernel that returns a sum over n elements. The callback make emits the loads of the kernel's
// arguments, and returns a function that emits the addition of one SIMD vector's terms to the accumulator acc.
func (w *writer) sum(name, signature, doc string, make func() func(p place, acc vector)) {
	w.Begin(name, signature, doc)
	term := make()
	acc := w.accumulators(4, w.zero())
	w.loop(w.Argument("n"), 4, func(p place) { term(p, acc[p.i]) })
	w.setResult(w.combine(acc, w.add), 0)
	w.End()
}

// largest emits a loop that finds the maximum, and returns it in every lane.
func (w *writer) largest(x, n reg.GPVirtual) vector {
	lowest := w.number(float32(math.Inf(-1)))
	acc := w.accumulators(4, lowest)
	larger := func(x, y vector) vector {
		return w.choose(w.compare(x, unordered, y), w.add(x, y), w.max(x, y))
	}
	w.loop(n, 4, func(p place) {
		w.VMOVAPS(larger(w.insideOr(w.load(x, p), lowest, p), acc[p.i]), acc[p.i])
	})
	return w.combine(acc, larger)
}
