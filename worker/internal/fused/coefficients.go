package fused

import "math"

type float interface{ float32 | float64 }

// coefficients holds the constants of a kernel. It is an alias so that it matches the assembly's declarations.
type coefficients[T float] = struct {
	rate             T // the negated learning rate
	l1, l2, perBatch T
	low, high        T // the range of a clipped gradient
	beta1, fresh1    T // the weights of the old and new values in the moment m
	beta2, fresh2    T // the same for v
	unbias1, unbias2 T // Adam's bias corrections
	epsilon, one     T
	tiny             T // products of a smaller float32 moment may be denormal

	useL1, useL2, useBatch, useClip bool
}

// newCoefficients rounds the options where gorgonia does: RMSProp rounds 1−ρ, but Adam subtracts the rounded β.
func newCoefficients[T float](u *Update) coefficients[T] {
	c := coefficients[T]{
		rate: T(-u.Rate), l1: T(u.L1), l2: T(u.L2), perBatch: 1 / T(u.Batch), low: T(-u.Clip), high: T(u.Clip),
		epsilon: T(u.Epsilon), one: 1, tiny: 0x1p-106,
		useL1: u.UseL1, useL2: u.UseL2, useBatch: u.Batch > 1, useClip: u.UseClip && u.Clip > 0,
	}
	switch u.Rule {
	case Momentum:
		c.beta1 = T(u.Momentum)
	case RMSProp:
		c.beta1, c.fresh1, c.useClip = T(u.Rho), T(1-u.Rho), u.UseClip
	case AdaGrad:
		c.beta1, c.fresh1, c.useClip = 1, 1, u.UseClip
	case Adam:
		c.beta1, c.fresh1 = T(u.Beta1), 1-T(u.Beta1)
		c.beta2, c.fresh2 = T(u.Beta2), 1-T(u.Beta2)
		c.unbias1 = 1 / T(1-math.Pow(u.Beta1, float64(u.Step)))
		c.unbias2 = 1 / T(1-math.Pow(u.Beta2, float64(u.Step)))
	}
	return c
}
