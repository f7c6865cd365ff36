package main

// These kernels have the operations of portable.go in package fused, in the same order.

func (w *writer) vanilla() vector { return w.scaled(w.gradient("weights"), "rate") }

func (w *writer) momentum() vector {
	return w.accumulate("m", "beta1", w.scaled(w.gradient("m"), "rate"))
}

func (w *writer) rmsProp() vector {
	g := w.load("grad")
	m := w.accumulate("m", "beta1", w.scaled(w.times(g, g), "fresh1"))
	w.widen = false // m + epsilon is not tiny
	w.clip(g)
	inverse := w.over(w.constant("one"), w.root(w.plus(m, w.constant("epsilon"))))
	change := w.times(inverse, w.scaled(g, "rate"))
	w.option("useL2", change, func() vector { return w.minus(change, w.scaled(w.load("weights"), "l2")) })
	return change
}

func (w *writer) adam() vector {
	g := w.gradient("weights")
	m := w.accumulate("m", "beta1", w.scaled(g, "fresh1"))
	v := w.accumulate("v", "beta2", w.scaled(w.times(g, g), "fresh2"))
	divisor := w.plus(w.root(w.scaled(v, "unbias2")), w.constant("epsilon"))
	return w.over(w.scaled(w.scaled(m, "unbias1"), "rate"), divisor)
}

// accumulate emits moment = moment·beta + x, and returns the new moment.
func (w *writer) accumulate(moment, beta string, x vector) vector {
	sum := w.plus(w.scaled(w.load(moment), beta), x)
	w.store(sum, moment)
	return sum
}

// gradient emits the gradient with all options applied. penalized is the slice that L1 and L2 regularize.
func (w *writer) gradient(penalized string) vector {
	g := w.load("grad")
	w.option("useL1", g, func() vector { return w.plus(g, w.scaled(w.sign(w.load(penalized)), "l1")) })
	w.option("useL2", g, func() vector { return w.plus(g, w.scaled(w.load(penalized), "l2")) })
	w.option("useBatch", g, func() vector { return w.scaled(g, "perBatch") })
	w.clip(g)
	return g
}

// clip clamps g in place. The order of the operands preserves NaN and the sign of a zero.
func (w *writer) clip(g vector) {
	w.option("useClip", g, func() vector {
		raised := w.Binary(w.pick(w.VMAXPS, w.VMAXPD), g, w.constant("low"))
		return w.Binary(w.pick(w.VMINPS, w.VMINPD), raised, w.constant("high"))
	})
}

// sign emits ±1, or x where x is zero or NaN.
func (w *writer) sign(x vector) vector {
	zero, one, nonzero := w.zero(), w.constant("one"), w.Vector()
	unit := w.Binary(w.VORPS, w.Binary(w.VANDPS, x, w.minus(zero, one)), one)
	w.pick(w.VCMPPS, w.VCMPPD)(notEqual, zero, x, nonzero)
	w.VBLENDVPS(nonzero, unit, x, unit)
	return unit
}
