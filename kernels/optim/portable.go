package optim

import "math"

// The explicit float32 conversions prevent the compiler from fusing multiplications with additions.

var portable = level{
	name: "portable",
	sgd: func(u SGD, p, g []float32) {
		for i, x := range p {
			d := float32(g[i]*u.Factor) + float32(x*u.Decay)
			p[i] = x - float32(d*u.Rate)
		}
	},
	momentum: func(u Momentum, p, g, m []float32) {
		own, past := u.weights()
		for i, x := range p {
			d := float32(g[i]*u.Factor) + float32(x*u.Decay)
			m[i] = float32(m[i]*u.Momentum) + float32(d*u.Fresh)
			d = float32(d*own) + float32(m[i]*past)
			p[i] = x - float32(d*u.Rate)
		}
	},
	adam: func(u Adam, p, g, m, v []float32) {
		rate := u.Rate * u.First
		for i, x := range p {
			d := float32(g[i]*u.Factor) + float32(x*u.Decay)
			first, second := u.next(m[i], v[i], d)
			m[i], v[i] = first, second
			d = first / (float32(root(second)*u.Root) + u.Epsilon)
			p[i] = float32(x*u.Keep) - float32(d*rate)
		}
	},
	direction: func(u Direction, p, g, m, v []float32) {
		for i, x := range p {
			first, second := u.next(m[i], v[i], g[i]*u.Factor)
			m[i], v[i] = first, second
			d := float32(first*u.First) / (float32(root(second)*u.Root) + u.Epsilon)
			g[i] = d + float32(x*u.Decay)
		}
	},
	adaptive: func(u Adaptive, p, g, v []float32) {
		for i, x := range p {
			d := float32(g[i]*u.Factor) + float32(x*u.Decay)
			v[i] = float32(v[i]*u.Beta) + float32(float32(d*d)*u.Fresh)
			d /= root(v[i]) + u.Epsilon
			p[i] = x - float32(d*u.Rate)
		}
	},
	squares: func(x []float32, sums *[lanes]float64) {
		for i, v := range x {
			sums[i%lanes] += float64(v) * float64(v)
		}
	},
}

func (u *Moments) next(first, second, d float32) (float32, float32) {
	first = float32(first*u.Beta1) + float32(d*u.Fresh1)
	second = float32(second*u.Beta2) + float32(float32(d*d)*u.Fresh2)
	return first, second
}

// root returns the correctly rounded square root. float64 has enough bits to avoid double rounding errors.
func root(x float32) float32 { return float32(math.Sqrt(float64(x))) }
