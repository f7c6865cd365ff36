package main

import (
	"math"

	"github.com/mmcloughlin/avo/operand"
)

// The coefficients of exp, log, erf and tanh are Norbert Juffa's minimax approximations for
// single precision with fused multiply–add.

// exp emits code that computes eˣ as 2ⁱ·eʳ, where i is an integer and |r| ≤ ½ log 2.
func (w *writer) exp(x vector) vector {
	// Beyond these bounds, the results are ∞ and 0. Without clamping, an infinite x would produce NaN.
	x = w.max(w.min(x, w.number(89)), w.number(-105))
	i := w.round(w.mul(x, w.number(math.Log2E)))
	r := w.fma(i, w.number(-6.93145752e-1), x)
	r = w.fma(i, w.number(-1.42860677e-6), r)
	p := w.polynomial(r, 1.37805939e-3, 8.37312452e-3, 4.16695364e-2, 1.66664720e-1, 4.99999851e-1, 1, 1)
	if w.Wide() {
		v := w.Vector()
		w.VSCALEFPS(i, p, v)
		return v
	}
	// Scale in two steps, because neither 2¹²⁸ nor a denormal can be built as a factor. Only the second step can
	// round.
	n, half := w.Vector(), w.Vector()
	w.VCVTPS2DQ(i, n)
	w.VPSRAD(operand.U8(1), n, half)
	w.VPSUBD(half, n, n)
	return w.mul(w.mul(p, w.power(half)), w.power(n))
}

// power returns 2ⁿ for integers from −126 to 127.
func (w *writer) power(n vector) vector {
	v, one := w.Vector(), w.number(1)
	w.VPSLLD(operand.U8(23), n, v)
	w.VPADDD(one, v, v)
	return v
}

func (w *writer) round(x vector) vector {
	v := w.Vector()
	if w.Wide() {
		w.VRNDSCALEPS(operand.U8(0), x, v)
	} else {
		w.VROUNDPS(operand.U8(0), x, v)
	}
	return v
}

// log emits code that computes the natural logarithm. It splits its argument into m·2ⁱ with ⅔ ≤ m < 4/3, and
// approximates log m by a polynomial in m − 1.
func (w *writer) log(a vector) vector {
	tiny := w.compare(a, less, w.bits(0x0080_0000))
	x := w.choose(tiny, w.mul(a, w.number(1<<23)), a)
	i := w.where(tiny, w.number(-23))
	e := w.Vector()
	w.VPSUBD(w.number(0.666666667), x, e)
	e = w.and(e, w.bits(0xFF80_0000))
	m := w.Vector()
	w.VPSUBD(e, x, m)
	steps := w.Vector()
	w.VCVTDQ2PS(e, steps)
	i = w.fma(steps, w.number(1.0/(1<<23)), i)
	m = w.sub(m, w.number(1))
	s := w.mul(m, m)
	odd := w.polynomial(s, 0.140869141, 0.139814854, 0.200120345)
	r := w.polynomial(s, -0.130310059, -0.121483512, -0.166846126, -0.249996200)
	r = w.fma(odd, m, r)
	r = w.horner(r, m, 0.333331972, -0.5)
	r = w.fma(r, s, m)
	r = w.fma(i, w.number(math.Ln2), r)
	// Special cases: log 0 is −∞, log ∞ is ∞, and negative or NaN inputs give NaN.
	r = w.choose(w.compare(a, equal, w.number(float32(math.Inf(1)))), a, r)
	r = w.choose(w.compare(a, equal, w.zero()), w.number(float32(math.Inf(-1))), r)
	r = w.choose(w.compare(a, less, w.zero()), w.bits(quietNaN), r)
	return w.choose(w.compare(a, unordered, a), a, r)
}

const quietNaN = 0x7FC0_0000

// tanh is a polynomial near 0, and 1 − 2/(1 + e²ˣ) elsewhere.
func (w *writer) tanh(x vector) vector {
	t := w.abs(x)
	far := w.add(w.exp(w.add(t, t)), w.number(1))
	far = w.sub(w.number(1), w.div(w.number(2), far))
	far = w.withSign(far, x)
	s := w.mul(x, x)
	near := w.polynomial(s, 1.57394409e-2, -5.23025580e-2, 1.33152470e-1, -3.33327681e-1)
	near = w.fma(w.mul(near, s), x, x)
	return w.choose(w.compare(t, less, w.number(0.55)), near, far)
}

// sigmoid computes 1/(1 + e⁻ˣ) without overflow. The denominator is 1 + e⁻|ˣ|, and the numerator is e⁻|ˣ| for
// negative x and 1 otherwise.
func (w *writer) sigmoid(x vector) vector {
	e := w.exp(w.or(x, w.bits(1<<31)))
	top := w.choose(w.compare(x, less, w.zero()), e, w.number(1))
	return w.div(top, w.add(e, w.number(1)))
}

// erf is a polynomial near 0 and 1 − e^polynomial elsewhere.
func (w *writer) erf(x vector) vector {
	t := w.abs(x)
	s := w.mul(x, x)
	far := w.polynomial(t, -1.72853470e-5, 3.83197126e-4)
	far = w.fma(far, s, w.polynomial(t, -3.88396438e-3, 2.42546219e-2))
	far = w.horner(far, t, -1.06777877e-1, -6.34846687e-1, -1.28717512e-1)
	far = w.exp(w.fma(far, t, w.negative(t)))
	far = w.withSign(w.sub(w.number(1), far), x)
	near := w.polynomial(s, -5.96761703e-4, 4.99119423e-3, -2.67681349e-2, 1.12819925e-1, -3.76125336e-1, 1.28379166e-1)
	near = w.fma(near, x, x)
	return w.choose(w.compare(w.number(475.0/512), less, t), far, near)
}

// finite clamps x to the finite range. That prevents ∞·0 from giving NaN where the true limit is 0.
func (w *writer) finite(x vector) vector { return w.clamp(x, math.MaxFloat32) }

// finiteBelow replaces −∞ with the lowest finite value.
func (w *writer) finiteBelow(x vector) vector { return w.max(x, w.number(-math.MaxFloat32)) }

// The coefficients a and b of the tanh approximation of GELU, x·½(1 + tanh u). It is computed with the sigmoid σ,
// as ½(1 + tanh u) = σ(2u), where 2u = x(a + bx²).
const (
	geluA = 1.5957691216057308 // 2·√(2/π)
	geluB = geluA * 0.044715
)

func (w *writer) geluTanh(x vector) vector {
	u := w.mul(w.polynomial(w.mul(x, x), geluB, geluA), x)
	return w.mul(w.sigmoid(u), w.finiteBelow(x))
}

// geluTanhGradient emits the derivative of the tanh approximation of GELU, σ + x·σ(1 − σ)·(a + 3bx²). σ is the
// sigmoid of x(a + bx²), and a and b are the approximation's coefficients.
func (w *writer) geluTanhGradient(x vector) vector {
	x = w.clamp(x, 1e4)
	s := w.mul(x, x)
	sigma := w.sigmoid(w.mul(w.polynomial(s, geluB, geluA), x))
	slope := w.mul(w.mul(sigma, w.sub(w.number(1), sigma)), w.polynomial(s, 3*geluB, geluA))
	return w.fma(slope, x, sigma)
}

func (w *writer) silu(x vector) vector { return w.mul(w.sigmoid(x), w.finiteBelow(x)) }

// siluGradient emits the derivative of SiLU, σ·(1 + x(1 − σ)), where σ is the sigmoid of x.
func (w *writer) siluGradient(x vector) vector {
	x = w.finite(x)
	sigma := w.sigmoid(x)
	return w.mul(sigma, w.fma(x, w.sub(w.number(1), sigma), w.number(1)))
}
