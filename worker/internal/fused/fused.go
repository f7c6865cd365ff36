// Package fused computes the updates of gorgonia's solvers in one pass over memory, on several threads and without
// allocating. It also has the passes that a float64 model needs when it is computed in float32.
//
// Unlike kernels/optim, it follows gorgonia v0.9.18 operation by operation, and rounds each one separately. On every
// CPU, the results have the bits that gorgonia computes without fused multiply-adds, except for the payloads of NaNs.
//
// The kernels use AVX2 where available. They are limited by the divider or by memory, so there are none for AVX-512.
package fused

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// A Rule is the formula of a solver.
type Rule int

// The rules are named after gorgonia's solvers.
const (
	Vanilla Rule = iota + 1
	Momentum
	RMSProp
	AdaGrad
	Adam
)

// An Update holds a solver's options for one step.
type Update struct {
	Rule Rule
	// Step counts from 1. Only Adam uses it.
	Step int

	Rate, Epsilon, Momentum, Rho, Beta1, Beta2 float64
	Batch, L1, L2, Clip                        float64
	UseL1, UseL2, UseClip                      bool
}

// Supported reports whether the kernels match gorgonia for these options. They don't reproduce its clipping to an
// empty range, nor its division, in which x/0 is +Inf for all x.
func (u *Update) Supported() bool {
	return (!u.UseClip || u.Clip >= 0) && (u.Rule != Adam || float32(u.Epsilon) > 0)
}

// Apply32 updates the weights w and the moments, and zeroes the gradient g. Vanilla ignores m, and only Adam uses v.
// The slices in use must have the same length and must not overlap.
func (u *Update) Apply32(w, g, m, v []float32) {
	parallel.For(len(w), parallel.Elements(2*len(w)), newOperands(u, simd32, w, g, m, v), updateRange[float32])
}

// Apply64 is like Apply32, for float64.
func (u *Update) Apply64(w, g, m, v []float64) {
	parallel.For(len(w), parallel.Elements(4*len(w)), newOperands(u, simd64, w, g, m, v), updateRange[float64])
}

// operands holds the arguments of an update. All slices have the same length.
type operands[T float] struct {
	rule       Rule
	c          coefficients[T]
	w, g, m, v []T
	// simd updates the whole vectors at the start of [lo, hi), and returns the number of elements in them.
	simd func(o operands[T], lo, hi int) int
}

func newOperands[T float](u *Update, simd func(operands[T], int, int) int, w, g, m, v []T) operands[T] {
	// w stands in for the moments that the rule never touches.
	if u.Rule == Vanilla {
		m = w
	}
	if u.Rule != Adam {
		v = w
	}
	if len(g) != len(w) || len(m) != len(w) || len(v) != len(w) {
		panic(fmt.Sprintf("fused: %d weights, %d gradients, and moments of %d and %d: want equal lengths", len(w), len(g), len(m), len(v)))
	}
	return operands[T]{u.Rule, newCoefficients[T](u), w, g, m, v, simd}
}

// maxPerCall limits the elements per call of an assembly function, which the scheduler can't preempt.
const maxPerCall = 1 << 16

func updateRange[T float](o operands[T], _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		o.portable(lo+o.simd(o, lo, hi), hi)
	}
}
