package fused

import "math"

// portable updates the elements [lo, hi) in Go. The conversions keep the compiler from fusing multiply-adds.
func (o *operands[T]) portable(lo, hi int) {
	c, w, grad, m, v := &o.c, o.w[lo:hi], o.g[lo:hi], o.m[lo:hi], o.v[lo:hi]
	switch o.rule {
	case Vanilla:
		for i, g := range grad {
			w[i] += T(gradient(c, g, w[i]) * c.rate)
		}
	case Momentum:
		for i, g := range grad {
			g = gradient(c, g, m[i]) // gorgonia regularizes the velocity, not the weights
			m[i] = T(m[i]*c.beta1) + T(g*c.rate)
			w[i] += m[i]
		}
	case RMSProp, AdaGrad:
		for i, g := range grad {
			m[i] = T(m[i]*c.beta1) + T(g*g*c.fresh1) // of the unclipped gradient
			change := T(1 / sqrt(m[i]+c.epsilon) * (clip(c, g) * c.rate))
			if c.useL2 {
				change -= T(w[i] * c.l2) // not scaled by the learning rate
			}
			w[i] += change
		}
	case Adam:
		for i, g := range grad {
			g = gradient(c, g, w[i])
			m[i] = T(m[i]*c.beta1) + T(g*c.fresh1)
			v[i] = T(v[i]*c.beta2) + T(g*g*c.fresh2)
			w[i] += m[i] * c.unbias1 * c.rate / (sqrt(v[i]*c.unbias2) + c.epsilon)
		}
	}
	clear(grad)
}

// gradient returns g with all options applied. penalized is the value that L1 and L2 regularize.
func gradient[T float](c *coefficients[T], g, penalized T) T {
	if c.useL1 {
		g += T(sign(penalized) * c.l1)
	}
	if c.useL2 {
		g += T(penalized * c.l2)
	}
	if c.useBatch {
		g *= c.perBatch
	}
	return clip(c, g)
}

func clip[T float](c *coefficients[T], g T) T {
	switch {
	case c.useClip && g < c.low:
		return c.low
	case c.useClip && g > c.high:
		return c.high
	}
	return g
}

func sign[T float](x T) T {
	switch {
	case x < 0:
		return -1
	case x > 0:
		return 1
	}
	return x
}

func sqrt[T float](x T) T { return T(math.Sqrt(float64(x))) }
