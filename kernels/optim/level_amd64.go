package optim

import "github.com/gorun-ml/gorun/internal/sys/processor"

//go:generate go run ./asm

// assembly holds the generated kernels for one vector width.
type assembly struct {
	name      string
	elements  int // per vector
	sgd       func(p, g *float32, n int, factor, decay, rate float32)
	momentum  func(p, g, m *float32, n int, factor, decay, momentum, fresh, own, past, rate float32)
	adam      func(p, g, m, v *float32, n int, factor, decay, keep, beta1, fresh1, beta2, fresh2, root, epsilon, rate float32)
	direction func(p, g, m, v *float32, n int, factor, decay, beta1, fresh1, beta2, fresh2, first, root, epsilon float32)
	adaptive  func(p, g, v *float32, n int, factor, decay, beta, fresh, epsilon, rate float32)
	squares   func(x *float32, n int, sums *float64)
}

var (
	avx2   = assembly{"avx2", 8, sgdAVX2, momentumAVX2, adamAVX2, directionAVX2, adaptiveAVX2, squaresAVX2}
	avx512 = assembly{"avx512", 16, sgdAVX512, momentumAVX512, adamAVX512, directionAVX512, adaptiveAVX512, squaresAVX512}
)

func supported() []*level {
	all := []*level{&portable}
	if processor.Widest() >= processor.AVX2 {
		all = append(all, avx2.level())
	}
	if processor.Widest() >= processor.AVX512 {
		all = append(all, avx512.level())
	}
	return all
}

// level returns optimizer kernels that process whole SIMD vectors with the assembly in s, and the remaining
// elements in Go.
func (s *assembly) level() *level {
	whole := func(p []float32) int { return len(p) &^ (s.elements - 1) }
	return &level{
		name: s.name,
		sgd: func(u SGD, p, g []float32) {
			n := whole(p)
			if n > 0 {
				s.sgd(&p[0], &g[0], n, u.Factor, u.Decay, u.Rate)
			}
			portable.sgd(u, p[n:], g[n:])
		},
		momentum: func(u Momentum, p, g, m []float32) {
			n := whole(p)
			if n > 0 {
				own, past := u.weights()
				s.momentum(&p[0], &g[0], &m[0], n, u.Factor, u.Decay, u.Momentum, u.Fresh, own, past, u.Rate)
			}
			portable.momentum(u, p[n:], g[n:], m[n:])
		},
		adam: func(u Adam, p, g, m, v []float32) {
			n := whole(p)
			if n > 0 {
				s.adam(&p[0], &g[0], &m[0], &v[0], n, u.Factor, u.Decay, u.Keep, u.Beta1, u.Fresh1, u.Beta2, u.Fresh2, u.Root, u.Epsilon, u.Rate*u.First)
			}
			portable.adam(u, p[n:], g[n:], m[n:], v[n:])
		},
		direction: func(u Direction, p, g, m, v []float32) {
			n := whole(p)
			if n > 0 {
				s.direction(&p[0], &g[0], &m[0], &v[0], n, u.Factor, u.Decay, u.Beta1, u.Fresh1, u.Beta2, u.Fresh2, u.First, u.Root, u.Epsilon)
			}
			portable.direction(u, p[n:], g[n:], m[n:], v[n:])
		},
		adaptive: func(u Adaptive, p, g, v []float32) {
			n := whole(p)
			if n > 0 {
				s.adaptive(&p[0], &g[0], &v[0], n, u.Factor, u.Decay, u.Beta, u.Fresh, u.Epsilon, u.Rate)
			}
			portable.adaptive(u, p[n:], g[n:], v[n:])
		},
		squares: func(x []float32, sums *[lanes]float64) {
			n := len(x) &^ (lanes - 1)
			if n > 0 {
				s.squares(&x[0], n, &sums[0])
			}
			portable.squares(x[n:], sums)
		},
	}
}
