package fused

import "golang.org/x/sys/cpu"

//go:generate go run ../../../kernels/internal/fusedasm

// vectorized returns how many of n elements the assembly can process on this CPU.
func vectorized(n, lanes int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ (lanes - 1)
}

// The kernels are called directly, because a call through a table would move the coefficients to the heap.

func simd32(o operands[float32], lo, hi int) int {
	n := vectorized(hi-lo, 8)
	if n == 0 {
		return 0
	}
	w, g, m, v := &o.w[lo], &o.g[lo], &o.m[lo], &o.v[lo]
	switch o.rule {
	case Vanilla:
		vanilla32AVX2(&o.c, w, g, m, v, n)
	case Momentum:
		momentum32AVX2(&o.c, w, g, m, v, n)
	case RMSProp, AdaGrad:
		rmsProp32AVX2(&o.c, w, g, m, v, n)
	case Adam:
		adam32AVX2(&o.c, w, g, m, v, n)
	}
	return n
}

func simd64(o operands[float64], lo, hi int) int {
	n := vectorized(hi-lo, 4)
	if n == 0 {
		return 0
	}
	w, g, m, v := &o.w[lo], &o.g[lo], &o.m[lo], &o.v[lo]
	switch o.rule {
	case Vanilla:
		vanilla64AVX2(&o.c, w, g, m, v, n)
	case Momentum:
		momentum64AVX2(&o.c, w, g, m, v, n)
	case RMSProp, AdaGrad:
		rmsProp64AVX2(&o.c, w, g, m, v, n)
	case Adam:
		adam64AVX2(&o.c, w, g, m, v, n)
	}
	return n
}

func simdAddWidened(to []float64, from []float32) int {
	n := vectorized(len(from), 4)
	if n > 0 {
		addWidenedAVX2(&to[0], &from[0], n)
	}
	return n
}

func simdFinite(x []float64) (n int, finite bool) {
	n = vectorized(len(x), 4)
	return n, n == 0 || finiteAVX2(&x[0], n)
}
