package main

// rows emits the softmax kernels, which need a sum or a maximum over a whole row.
func (w *writer) rows() {
	w.Begin("softmax", "func(dst, x *float32, n int) (most, sum float32)",
		"computes eˣ / Σ eˣ. It returns the largest x and Σ exp(x − largest).")
	dst, x, n := w.Argument("dst"), w.Argument("x"), w.Argument("n")
	most := w.largest(x, n)
	w.setResult(most, 0)
	acc := w.zero()
	w.loop(n, 1, func(p place) {
		e := w.exp(w.sub(w.load(x, p), most))
		w.store(e, dst, p)
		w.VADDPS(w.inside(e, p), acc, acc)
	})
	sum := w.combine([]vector{acc}, w.add)
	w.setResult(sum, 1)
	share := w.div(w.number(1), sum)
	w.loop(n, 4, func(p place) { w.store(w.mul(w.load(dst, p), share), dst, p) })
	w.End()

	w.Begin("expShifted", "func(dst, x *float32, shift float32, n int) float32", "computes eˣ⁻ˢʰⁱᶠᵗ. It returns the sum.")
	dst, x = w.Argument("dst"), w.Argument("x")
	shift := w.Copies("shift")
	acc = w.zero()
	w.loop(w.Argument("n"), 1, func(p place) {
		e := w.exp(w.sub(w.load(x, p), shift))
		w.store(e, dst, p)
		w.VADDPS(w.inside(e, p), acc, acc)
	})
	w.setResult(w.combine([]vector{acc}, w.add), 0)
	w.End()

	w.Begin("sumExp", "func(x *float32, shift float32, n int) float32", "adds up eˣ⁻ˢʰⁱᶠᵗ.")
	x = w.Argument("x")
	shift = w.Copies("shift")
	acc = w.zero()
	w.loop(w.Argument("n"), 1, func(p place) {
		w.VADDPS(w.inside(w.exp(w.sub(w.load(x, p), shift)), p), acc, acc)
	})
	w.setResult(w.combine([]vector{acc}, w.add), 0)
	w.End()

	w.Begin("softmaxGradient", "func(dst, y, given *float32, n int)", "computes y·(g − Σ y·g), where y is the forward output.")
	dst, y, g, n := w.Argument("dst"), w.Argument("y"), w.Argument("given"), w.Argument("n")
	sums := w.accumulators(4, w.zero())
	w.loop(n, 4, func(p place) { w.VFMADD231PS(w.load(y, p), w.load(g, p), sums[p.i]) })
	inner := w.combine(sums, w.add)
	w.loop(n, 4, func(p place) { w.store(w.mul(w.load(y, p), w.sub(w.load(g, p), inner)), dst, p) })
	w.End()
}

// norms emits the layer norm kernels. x̂ = (x − mean)·rate is the normalized input. With a mean of 0, the same
// kernels compute RMS norm.
func (w *writer) norms() {
	w.Begin("normalize", "func(dst, x, gain, offset *float32, mean, rate float32, n int)",
		"computes x̂·gain + offset.")
	dst, x, gain, offset := w.Argument("dst"), w.Argument("x"), w.Argument("gain"), w.Argument("offset")
	mean, rate := w.Copies("mean"), w.Copies("rate")
	w.loop(w.Argument("n"), 4, func(p place) {
		v := w.mul(w.sub(w.load(x, p), mean), rate)
		w.store(w.fma(v, w.load(gain, p), w.load(offset, p)), dst, p)
	})
	w.End()

	w.Begin("normalizeGain", "func(dst, x, gain *float32, rate float32, n int)", "computes x·rate·gain.")
	dst, x, gain = w.Argument("dst"), w.Argument("x"), w.Argument("gain")
	rate = w.Copies("rate")
	w.loop(w.Argument("n"), 4, func(p place) {
		w.store(w.mul(w.mul(w.load(x, p), rate), w.load(gain, p)), dst, p)
	})
	w.End()

	w.Begin("normSums", "func(x, gain, given *float32, mean, rate float32, n int) (sum, product float32)",
		"adds up g·gain, and g·gain·x̂.")
	x, gain, g := w.Argument("x"), w.Argument("gain"), w.Argument("given")
	mean, rate = w.Copies("mean"), w.Copies("rate")
	sums, products := w.accumulators(2, w.zero()), w.accumulators(2, w.zero())
	w.loop(w.Argument("n"), 2, func(p place) {
		h := w.mul(w.load(g, p), w.load(gain, p))
		w.VADDPS(h, sums[p.i], sums[p.i])
		w.VFMADD231PS(h, w.sub(w.load(x, p), mean), products[p.i])
	})
	w.setResult(w.combine(sums, w.add), 0)
	w.setResult(w.mul(w.combine(products, w.add), rate), 1)
	w.End()

	w.Begin("normGradient", "func(dst, x, gain, given *float32, mean, rate, a, b float32, n int)",
		"computes rate·(g·gain − a − b·x̂).")
	dst, x, gain, g = w.Argument("dst"), w.Argument("x"), w.Argument("gain"), w.Argument("given")
	mean, rate = w.Copies("mean"), w.Copies("rate")
	a, slope := w.Copies("a"), w.negative(w.mul(w.Copies("b"), rate))
	w.loop(w.Argument("n"), 2, func(p place) {
		rest := w.fma(w.load(g, p), w.load(gain, p), w.negative(a))
		w.store(w.mul(rate, w.fma(slope, w.sub(w.load(x, p), mean), rest)), dst, p)
	})
	w.End()

	w.Begin("addNormalized", "func(dst, x, given *float32, mean, rate float32, n int)", "adds g·x̂ to dst.")
	dst, x, g = w.Argument("dst"), w.Argument("x"), w.Argument("given")
	mean, rate = w.Copies("mean"), w.Copies("rate")
	w.loop(w.Argument("n"), 4, func(p place) {
		v := w.mul(w.sub(w.load(x, p), mean), rate)
		w.store(w.fma(v, w.load(g, p), w.load(dst, p)), dst, p)
	})
	w.End()
}
