package main

import (
	"math"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// GELU is x·Φ(x), where Φ is the standard normal CDF (Hendrycks and Gimpel 2016). With t = |x|, the symmetry of Φ
// gives one formula for all x:
//
//	GELU(x)  = max(x, 0) − t·Φ(−t)               Φ(−t)     ≈ 2^P(t)
//	GELU′(x) = GELU′(−t) or 1 − GELU′(−t)        GELU′(−t) ≈ R(t)·e^(−t²/2)
//
// The polynomials P and R are minimax fits for the absolute error of the result. Each formula is one long chain of
// dependent instructions, so the kernels interleave several vectors.

// geluVectors is the number of vectors that are interleaved. Three registers for each must fit AVX2's sixteen.
const geluVectors = 4

// geluLimit is the largest t. Both powers are 0 there.
const geluLimit = 13.5

func (w *writer) gelu() {
	w.Begin("gelu", "func(dst, x *float32, n int)", "computes x·Φ(x).")
	dst, x := w.Argument("dst"), w.Argument("x")
	w.loopTogether(w.Argument("n"), geluVectors, func(places []place) {
		tails := w.polynomials(w.magnitudes(x, places), -8.51752304e-7, 1.81889609e-5, -9.76656374e-5, -3.21507338e-4,
			7.26661179e-3, -5.26107736e-2, -4.59178954e-1, -1.15110755, -1)
		for i, tail := range w.exp2(tails) {
			v := w.max(w.load(x, places[i]), w.zero())
			w.VFNMADD231PS(w.magnitudes(x, places[i:i+1])[0], tail, v)
			w.store(v, dst, places[i])
		}
	})
	w.End()
}

func (w *writer) geluGradient() {
	w.Begin("geluGradient", "func(dst, x, y *float32, n int)", "computes y times the derivative at x.")
	dst, x, y := w.Argument("dst"), w.Argument("x"), w.Argument("y")
	w.loopTogether(w.Argument("n"), geluVectors, func(places []place) {
		exponents := w.magnitudes(x, places)
		for i, t := range exponents {
			exponents[i] = w.mul(w.mul(t, t), w.number(-math.Log2E/2))
		}
		densities := w.exp2(exponents)
		ratios := w.polynomials(w.magnitudes(x, places), -8.31432862e-6, 1.55792193e-4, -1.295425e-3, 6.46439521e-3,
			-2.23898292e-2, 5.96790537e-2, -1.31892249e-1, 2.49793366e-1, -7.97871113e-1, 0.5)
		for i, p := range places {
			left := w.mul(ratios[i], densities[i])
			slope := w.choose(w.compare(w.load(x, p), less, w.zero()), left, w.sub(w.number(1), left))
			w.store(w.mul(slope, w.load(y, p)), dst, p)
		}
	})
	w.End()
}

// magnitudes loads vectors of the array at base, and returns their absolute values, limited to geluLimit.
func (w *writer) magnitudes(base reg.GPVirtual, places []place) []vector {
	t := make([]vector, len(places))
	for i, p := range places {
		t[i] = w.min(w.abs(w.load(base, p)), w.number(geluLimit))
	}
	return t
}

// polynomials is like polynomial for several vectors, which share each coefficient's register.
func (w *writer) polynomials(x []vector, c ...float32) []vector {
	p := make([]vector, len(x))
	for i := range p {
		p[i] = w.number(c[0])
	}
	for _, c := range c[1:] {
		next := w.number(c)
		for i := range p {
			w.VFMADD213PS(next, x[i], p[i])
		}
	}
	return p
}

// exp2 computes 2ˣ for x ≤ 0 as 2ⁱ·2ʳ, where i is an integer and |r| ≤ ½. The result is 0 below −126.5.
func (w *writer) exp2(x []vector) []vector {
	// Adding this number rounds to an integer, and leaves the biased exponent of 2ⁱ in the lowest bits.
	const shifter = 3<<22 + 127
	powers, rests := make([]vector, len(x)), make([]vector, len(x))
	for i := range x {
		limited, shift := w.max(x[i], w.number(-127)), w.number(shifter)
		powers[i] = w.add(limited, shift)
		rests[i] = w.sub(limited, w.sub(powers[i], shift))
		w.VPSLLD(operand.U8(23), powers[i], powers[i])
	}
	for i, p := range w.polynomials(rests, 1.3264796e-3, 9.67153814e-3, 5.55073395e-2, 2.40222424e-1, 6.93147004e-1, 1) {
		powers[i] = w.mul(powers[i], p)
	}
	return powers
}
