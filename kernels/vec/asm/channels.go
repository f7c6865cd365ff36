package main

// channels emits the batch norm kernels, which apply the same coefficients to all elements of a channel.
func (w *writer) channels() {
	for _, f := range []struct {
		name, doc string
		last      func(v vector) vector
	}{
		{"affine", "computes scale·x + shift.", func(v vector) vector { return v }},
		{"affineReLU", "computes the larger of scale·x + shift and 0.", func(v vector) vector { return w.max(v, w.zero()) }},
	} {
		w.Begin(f.name, "func(dst, x *float32, scale, shift float32, n int)", f.doc)
		dst, x := w.Argument("dst"), w.Argument("x")
		scale, shift := w.Copies("scale"), w.Copies("shift")
		w.loop(w.Argument("n"), 4, func(p place) { w.store(f.last(w.fma(w.load(x, p), scale, shift)), dst, p) })
		w.End()
	}

	w.Begin("sumsAbout", "func(x, given *float32, mean float32, n int) (sum, product float32)", "adds up g, and g·(x − mean).")
	x, g, mean := w.Argument("x"), w.Argument("given"), w.Copies("mean")
	sums, products := w.accumulators(4, w.zero()), w.accumulators(4, w.zero())
	w.loop(w.Argument("n"), 4, func(p place) {
		h := w.load(g, p)
		w.VADDPS(h, sums[p.i], sums[p.i])
		w.VFMADD231PS(h, w.sub(w.load(x, p), mean), products[p.i])
	})
	w.setResult(w.combine(sums, w.add), 0)
	w.setResult(w.combine(products, w.add), 1)
	w.End()

	w.Begin("combine", "func(dst, x, y *float32, a, b, c float32, n int)", "computes a·x + b·y + c.")
	dst, x, y := w.Argument("dst"), w.Argument("x"), w.Argument("y")
	a, b, c := w.Copies("a"), w.Copies("b"), w.Copies("c")
	w.loop(w.Argument("n"), 4, func(p place) {
		w.store(w.fma(w.load(x, p), a, w.fma(w.load(y, p), b, c)), dst, p)
	})
	w.End()
}
