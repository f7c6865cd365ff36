package main

import "github.com/mmcloughlin/avo/reg"

// elementwise emits the unary and binary elementwise kernels. A gradient kernel takes the function's input or
// output, whichever it needs, and the output gradient.
func (w *writer) elementwise() {
	for _, f := range []struct {
		name, doc string
		unroll    int // greater than 1 for kernels dominated by loads and stores
		compute   func(x vector) vector
	}{
		{"exp", "computes eˣ.", 1, w.exp},
		{"log", "computes the natural logarithm.", 1, w.log},
		{"tanh", "computes the hyperbolic tangent.", 1, w.tanh},
		{"sigmoid", "computes 1/(1 + e⁻ˣ).", 1, w.sigmoid},
		{"erf", "computes the error function.", 1, w.erf},
		{"geluTanh", "computes x·½(1 + tanh(√(2/π)(x + 0.044715x³))).", 1, w.geluTanh},
		{"silu", "computes x/(1 + e⁻ˣ).", 1, w.silu},
		{"relu", "computes the larger of x and 0.", 4, func(x vector) vector { return w.max(x, w.zero()) }},
	} {
		w.Begin(f.name, "func(dst, x *float32, n int)", f.doc)
		dst, x := w.Argument("dst"), w.Argument("x")
		w.loop(w.Argument("n"), f.unroll, func(p place) { w.store(f.compute(w.load(x, p)), dst, p) })
		w.End()
	}
	one := func() vector { return w.number(1) }
	for _, f := range []struct {
		name, doc string
		unroll    int
		compute   func(x, y vector) vector
	}{
		{"add", "computes x + y.", 4, w.add},
		{"sub", "computes x − y.", 4, w.sub},
		{"mul", "computes x·y.", 4, w.mul},
		{"div", "computes x/y.", 4, w.div},
		{"reluGradient", "computes y where the forward output x is positive, and 0 elsewhere.", 4, func(x, y vector) vector {
			return w.where(w.compare(w.zero(), less, x), y)
		}},
		{"tanhGradient", "computes y·(1 − x²), where x is the forward output.", 4, func(x, y vector) vector {
			return w.mul(y, w.sub(one(), w.mul(x, x)))
		}},
		{"sigmoidGradient", "computes y·x(1 − x), where x is the forward output.", 4, func(x, y vector) vector {
			return w.mul(y, w.mul(x, w.sub(one(), x)))
		}},
		{"geluTanhGradient", "computes y times the derivative at x.", 1, func(x, y vector) vector { return w.mul(y, w.geluTanhGradient(x)) }},
		{"siluGradient", "computes y times the derivative at x.", 1, func(x, y vector) vector { return w.mul(y, w.siluGradient(x)) }},
	} {
		w.Begin(f.name, "func(dst, x, y *float32, n int)", f.doc)
		dst, x, y := w.Argument("dst"), w.Argument("x"), w.Argument("y")
		w.loop(w.Argument("n"), f.unroll, func(p place) { w.store(f.compute(w.load(x, p), w.load(y, p)), dst, p) })
		w.End()
	}
}

// scaled emits the kernels scale (dst = a·x), addScaled (dst += a·x) and addRows, which adds the rows of a matrix
// to dst.
func (w *writer) scaled() {
	w.Begin("scale", "func(dst, x *float32, a float32, n int)", "computes a·x.")
	dst, x, a := w.Argument("dst"), w.Argument("x"), w.Copies("a")
	w.loop(w.Argument("n"), 4, func(p place) { w.store(w.mul(w.load(x, p), a), dst, p) })
	w.End()

	w.Begin("addScaled", "func(dst, x *float32, a float32, n int)", "adds a·x to dst.")
	dst, x, a = w.Argument("dst"), w.Argument("x"), w.Copies("a")
	w.loop(w.Argument("n"), 4, func(p place) { w.store(w.fma(w.load(x, p), a, w.load(dst, p)), dst, p) })
	w.End()

	w.Begin("addRows", "func(dst, x *float32, rows, n int)", "adds rows of n elements to dst, four at a time.")
	dst, x = w.Argument("dst"), w.Argument("x")
	rows, n := w.Argument("rows"), w.Argument("n")
	w.times(rows, 4, func() {
		of := []reg.GPVirtual{x}
		for range 3 {
			of = append(of, w.after(of[len(of)-1], n))
		}
		w.loop(n, 4, func(p place) {
			low := w.add(w.load(of[0], p), w.load(of[1], p))
			high := w.add(w.load(of[2], p), w.load(of[3], p))
			w.store(w.add(w.load(dst, p), w.add(low, high)), dst, p)
		})
		w.MOVQ(w.after(of[3], n), x)
	})
	w.times(rows, 1, func() {
		w.loop(n, 4, func(p place) { w.store(w.add(w.load(dst, p), w.load(x, p)), dst, p) })
		w.MOVQ(w.after(x, n), x)
	})
	w.End()
}
