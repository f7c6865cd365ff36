// Package optim is the arithmetic of optimizers: each update passes once over parameters,
// gradients and what is kept of earlier steps, in AVX-512 or AVX2 where the processor has
// it and in Go elsewhere. Of finite numbers all give the same bits: products and sums are
// rounded one by one, and only squares are summed in float64.
//
// Every update takes the gradient times Factor, so that averaging and clipping need no pass
// of their own. An update costs the bytes it moves: a parameter's 4 are read and written, a
// gradient's 4 read, a moment's 4 read and written.
package optim

import (
	"fmt"
	"iter"
)

// SGD is one step down the gradient, 12 bytes an element:
//
//	d = Factor·g + Decay·p
//	p = p − Rate·d
type SGD struct{ Factor, Decay, Rate float32 }

// Update moves p, whose gradient is g.
func (u SGD) Update(p, g []float32) {
	check("sgd", len(p), len(g))
	for lo, hi := range pieces(len(p), atOnce) {
		active.sgd(u, p[lo:hi], g[lo:hi])
	}
}

// Momentum is SGD along a decaying sum of gradients, 20 bytes an element:
//
//	d = Factor·g + Decay·p
//	m = Momentum·m + Fresh·d
//	p = p − Rate·m, or with Nesterov p − Rate·(d + Momentum·m)
type Momentum struct {
	Factor, Decay, Momentum, Fresh, Rate float32
	Nesterov                             bool
}

// Update moves p, whose gradient is g, and m.
func (u Momentum) Update(p, g, m []float32) {
	check("momentum", len(p), len(g), len(m))
	for lo, hi := range pieces(len(p), atOnce) {
		active.momentum(u, p[lo:hi], g[lo:hi], m[lo:hi])
	}
}

// weights are those of d and of m in the direction of an update.
func (u Momentum) weights() (own, past float32) {
	if u.Nesterov {
		return 1, u.Momentum
	}
	return 0, 1
}

// Moments are the decaying averages of gradients and of their squares, and what makes
// either an average over the steps so far: First is 1/(1−Beta1ᵗ), Root is 1/√(1−Beta2ᵗ).
// A Fresh is 1−Beta, rounded once.
type Moments struct {
	Beta1, Fresh1, Beta2, Fresh2 float32
	First, Root                  float32
	Epsilon                      float32
}

// Adam is the update of Kingma and Ba (2015), algorithm 1, 28 bytes an element. Decay is
// part of the gradient, as there; Keep shrinks the parameter beside it (Loshchilov and
// Hutter 2019, AdamW) and is 1 where it shouldn't:
//
//	d = Factor·g + Decay·p
//	m = Beta1·m + Fresh1·d
//	v = Beta2·v + Fresh2·d²
//	p = Keep·p − Rate·First·m / (Root·√v + Epsilon)
type Adam struct {
	Factor, Decay, Keep, Rate float32
	Moments
}

// Update moves p, whose gradient is g, and the moments m and v.
func (u Adam) Update(p, g, m, v []float32) {
	check("adam", len(p), len(g), len(m), len(v))
	for lo, hi := range pieces(len(p), atOnce) {
		active.adam(u, p[lo:hi], g[lo:hi], m[lo:hi], v[lo:hi])
	}
}

// Direction is the first half of LAMB (You et al. 2020, algorithm 2), 28 bytes an element.
// What is to be subtracted from p takes the gradient's place:
//
//	m = Beta1·m + Fresh1·Factor·g
//	v = Beta2·v + Fresh2·(Factor·g)²
//	g = First·m / (Root·√v + Epsilon) + Decay·p
type Direction struct {
	Factor, Decay float32
	Moments
}

// directionLength is how many numbers a Direction takes at once: 32 KiB in four slices.
const directionLength = 2048

// Update replaces g and moves the moments m and v. It adds the squares of p and of the new
// g to two sums, while both are in the cache.
func (u Direction) Update(p, g, m, v []float32, ofP, ofG *Squares) {
	check("direction", len(p), len(g), len(m), len(v))
	for lo, hi := range pieces(len(p), directionLength) {
		active.direction(u, p[lo:hi], g[lo:hi], m[lo:hi], v[lo:hi])
		ofP.Add(p[lo:hi])
		ofG.Add(g[lo:hi])
	}
}

// Adaptive divides by the root of an average, or sum, of squares, 20 bytes an element: it is
// RMSProp with a Beta below 1, and AdaGrad where Beta and Fresh are 1.
//
//	d = Factor·g + Decay·p
//	v = Beta·v + Fresh·d²
//	p = p − Rate·d / (√v + Epsilon)
type Adaptive struct {
	Factor, Decay, Beta, Fresh, Epsilon, Rate float32
}

// Update moves p, whose gradient is g, and v.
func (u Adaptive) Update(p, g, v []float32) {
	check("adaptive", len(p), len(g), len(v))
	for lo, hi := range pieces(len(p), atOnce) {
		active.adaptive(u, p[lo:hi], g[lo:hi], v[lo:hi])
	}
}

// atOnce is the most numbers that a kernel is given, so that others get its processor soon.
const atOnce = 1 << 18

// pieces cuts n numbers.
func pieces(n, most int) iter.Seq2[int, int] {
	return func(yield func(lo, hi int) bool) {
		for lo := 0; lo < n && yield(lo, min(lo+most, n)); lo += most {
		}
	}
}

func check(update string, n int, others ...int) {
	for _, other := range others {
		if other != n {
			panic(fmt.Sprintf("optim: %s of %d parameters with slices of %d: want as many in each", update, n, other))
		}
	}
}
