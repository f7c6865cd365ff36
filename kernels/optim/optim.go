// Package optim implements fused optimizer kernels. Each update makes a single pass over the parameters, gradients
// and optimizer state. It uses AVX-512 or AVX2 where available, and pure Go elsewhere. For finite inputs, all
// implementations give bit-identical results, because every multiplication and addition is rounded separately. Only
// sums of squares use float64.
//
// Every update multiplies the gradient by Factor, so averaging and clipping need no separate pass. Updates are
// limited by memory bandwidth. Per element, they read and write 4 bytes of the parameter and of each moment, and
// read 4 bytes of the gradient.
package optim

import (
	"fmt"
	"iter"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// SGD holds the coefficients of a plain gradient descent update. Its memory traffic is 12 bytes per element. For
// parameters p and gradient g, it computes:
//
//	d = Factor·g + Decay·p
//	p = p − Rate·d
type SGD struct{ Factor, Decay, Rate float32 }

// Update updates the parameters p with the gradient g.
func (u SGD) Update(p, g []float32) {
	check("sgd", len(p), len(g))
	parallel.For(len(p), traffic(12*len(p)), operands[SGD]{u: u, p: p, g: g}, sgdRange)
}

// Momentum holds the coefficients of an update by SGD with momentum. Its memory traffic is 20 bytes per element.
// For parameters p, gradient g and momentum buffer m, it computes:
//
//	d = Factor·g + Decay·p
//	m = Momentum·m + Fresh·d
//	p = p − Rate·m, or with Nesterov p − Rate·(d + Momentum·m)
type Momentum struct {
	Factor, Decay, Momentum, Fresh, Rate float32
	Nesterov                             bool
}

// Update updates the parameters p and the momentum m with the gradient g.
func (u Momentum) Update(p, g, m []float32) {
	check("momentum", len(p), len(g), len(m))
	parallel.For(len(p), traffic(20*len(p)), operands[Momentum]{u: u, p: p, g: g, m: m}, momentumRange)
}

// weights returns the coefficients in the update direction own·d + past·m, where d is the gradient and m the
// momentum buffer. They select between Nesterov and classical momentum.
func (u Momentum) weights() (own, past float32) {
	if u.Nesterov {
		return 1, u.Momentum
	}
	return 0, 1
}

// Moments holds the coefficients for the moving averages of the gradient and its square. First = 1/(1−Beta1ᵗ) and
// Root = 1/√(1−Beta2ᵗ) are the bias corrections at step t. Fresh1 = 1−Beta1 and Fresh2 = 1−Beta2 weight the new
// gradient. They are separate fields so that the caller can subtract in float64 and round to float32 only once.
type Moments struct {
	Beta1, Fresh1, Beta2, Fresh2 float32
	First, Root                  float32
	Epsilon                      float32
}

// Adam holds the coefficients of an Adam update (Kingma and Ba 2015, algorithm 1). Its memory traffic is 28 bytes
// per element. Decay is L2 regularization, which is added to the gradient. Keep is the factor for the decoupled
// weight decay of AdamW (Loshchilov and Hutter 2019), and is 1 for no decay. The update computes:
//
//	d = Factor·g + Decay·p
//	m = Beta1·m + Fresh1·d
//	v = Beta2·v + Fresh2·d²
//	p = Keep·p − Rate·First·m / (Root·√v + Epsilon)
type Adam struct {
	Factor, Decay, Keep, Rate float32
	Moments
}

// Update updates the parameters p and the moments m and v with the gradient g.
func (u Adam) Update(p, g, m, v []float32) {
	check("adam", len(p), len(g), len(m), len(v))
	parallel.For(len(p), traffic(28*len(p)), operands[Adam]{u: u, p: p, g: g, m: m, v: v}, adamRange)
}

// Direction holds the coefficients for the first pass of LAMB (You et al. 2020, algorithm 2). Its memory traffic is
// 28 bytes per element. The pass overwrites the gradient with the update direction:
//
//	m = Beta1·m + Fresh1·Factor·g
//	v = Beta2·v + Fresh2·(Factor·g)²
//	g = First·m / (Root·√v + Epsilon) + Decay·p
type Direction struct {
	Factor, Decay float32
	Moments
}

// directionLength is the number of elements that Direction.Update processes at a time. That many elements of p, g,
// m and v total 32 KiB, so they are still in cache when their squares are summed.
const directionLength = 2048

// Update updates the moments m and v, and overwrites the gradient g with the update direction. It also accumulates
// the squared norm of p in ofP and that of the direction in ofG, while the data is in cache.
func (u Direction) Update(p, g, m, v []float32, ofP, ofG *Squares) {
	check("direction", len(p), len(g), len(m), len(v))
	for lo, hi := range pieces(len(p), directionLength) {
		active.direction(u, p[lo:hi], g[lo:hi], m[lo:hi], v[lo:hi])
		ofP.Add(p[lo:hi])
		ofG.Add(g[lo:hi])
	}
}

// Adaptive holds the coefficients of an update that divides the gradient by the square root of v, an average or sum
// of squared gradients. It is RMSProp if Beta is less than 1, and AdaGrad if Beta and Fresh are 1. Its memory
// traffic is 20 bytes per element. It computes:
//
//	d = Factor·g + Decay·p
//	v = Beta·v + Fresh·d²
//	p = p − Rate·d / (√v + Epsilon)
type Adaptive struct {
	Factor, Decay, Beta, Fresh, Epsilon, Rate float32
}

// Update updates the parameters p and the accumulator v with the gradient g.
func (u Adaptive) Update(p, g, v []float32) {
	check("adaptive", len(p), len(g), len(v))
	parallel.For(len(p), traffic(20*len(p)), operands[Adaptive]{u: u, p: p, g: g, v: v}, adaptiveRange)
}

// maxPerCall is the maximum number of elements per kernel call. Assembly cannot be preempted, so longer calls would
// delay other goroutines.
const maxPerCall = 1 << 18

// pieces splits [0, n) into consecutive ranges [lo, hi) with the given maximum length.
func pieces(n, most int) iter.Seq2[int, int] {
	return func(yield func(lo, hi int) bool) {
		for lo := 0; lo < n && yield(lo, min(lo+most, n)); lo += most {
		}
	}
}

func check(update string, n int, others ...int) {
	for _, other := range others {
		if other != n {
			panic(fmt.Sprintf("optim: %s of %d parameters with slices of %d: want equal lengths", update, n, other))
		}
	}
}
