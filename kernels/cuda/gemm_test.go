//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

// reference is p in double precision, of matrices of the host, and what C is to be.
func (p Product) reference(a, b, c, bias []float32) []float64 {
	want := doubles(c)
	for i := range p.M {
		for j := range p.N {
			var sum float64
			for k := range p.K {
				x, y := i*p.LDA+k, k*p.LDB+j
				if p.TransA {
					x = k*p.LDA + i
				}
				if p.TransB {
					y = j*p.LDB + k
				}
				sum += float64(a[x]) * float64(b[y])
			}
			sum *= float64(p.Alpha)
			if p.Beta != 0 {
				sum += float64(p.Beta) * float64(c[i*p.LDC+j])
			}
			if bias != nil {
				sum += float64(bias[j])
			}
			if p.ReLU {
				sum = max(sum, 0)
			}
			want[i*p.LDC+j] = sum
		}
	}
	return want
}

// Products are right whatever their sizes, strides and options, with whatever tiles they are
// made.
func TestMultiply(t *testing.T) {
	b := start(t)
	sizes := []int{1, 2, 7, 16, 31, 64, 65, 129}
	for trial := range 160 {
		p := Product{
			M: sizes[b.IntN(8)], N: sizes[b.IntN(8)], K: sizes[b.IntN(8)],
			TransA: b.IntN(2) == 0, TransB: b.IntN(2) == 0, Alpha: 1, ReLU: b.IntN(3) == 0,
		}
		if b.IntN(2) == 0 {
			p.Alpha, p.Beta = 0.5, -2
		}
		if trial%16 == 1 {
			p.K = 600 + b.IntN(600) // long enough to be cut
		}
		count := 1 + b.IntN(2)*b.IntN(3)
		b.Rounding = Rounding(trial % int(roundings))
		b.Device.processors = []int{1, 8}[b.IntN(2)]
		product(b, p, count)
	}
}

// Products are the same where cuBLAS makes them.
func TestMultiplyByBLAS(t *testing.T) {
	b := start(t)
	if err := b.UseBLAS("/nowhere/libcublas.so"); err == nil {
		t.Error("a library that isn't there was taken")
	}
	b.loadBLAS()
	b.replaceStream()
	for trial := range 40 {
		b.Rounding = Rounding(trial % int(roundings))
		p := Product{M: 1 + b.IntN(50), N: 1 + b.IntN(50), K: 1 + b.IntN(50), TransA: b.IntN(2) == 0, TransB: b.IntN(2) == 0, Alpha: 0.5, Beta: float32(b.IntN(2)), ReLU: b.IntN(2) == 0}
		product(b, p, 1+b.IntN(3))
	}
	for kernel := range b.stream.kernels {
		if kernel != "finish" {
			t.Errorf("a product was left to kernel %s", kernel)
		}
	}
}

// round is x as tensor cores take it: to the nearest, and from halfway TF32 away from 0, bfloat16 to
// what is even.
func round(x []float32, to Rounding) []float32 {
	x = slices.Clone(x)
	for i, v := range x {
		bits := math.Float32bits(v)
		switch to {
		case TF32:
			bits = (bits + 1<<12) &^ (1<<13 - 1)
		case BFloat16:
			bits = (bits + 1<<15 - 1 + bits>>16&1) &^ (1<<16 - 1)
		}
		x[i] = math.Float32frombits(bits)
	}
	return x
}

func product(b *bench, p Product, count int) {
	b.Helper()
	rowsA, rowsB := p.M, p.K
	p.LDA, p.LDB, p.LDC = p.K+b.IntN(3), p.N+b.IntN(3), p.N+b.IntN(3)
	if p.TransA {
		rowsA, p.LDA = p.K, p.M+b.IntN(3)
	}
	if p.TransB {
		rowsB, p.LDB = p.N, p.K+b.IntN(3)
	}
	stepA, stepB, stepC := rowsA*p.LDA, rowsB*p.LDB, p.M*p.LDC
	x, y, z, bias := b.normals(count*stepA), b.normals(count*stepB), b.normals(count*stepC), b.normals(p.N)
	if b.IntN(2) == 0 {
		bias = nil
	} else {
		p.Bias = b.put(bias)
	}
	p.A, p.B, p.C = b.put(x), b.put(y), b.put(z)
	switch b.IntN(4) { // one for all
	case 0:
		stepA = 0
	case 1:
		stepB = 0
	}
	b.must(MultiplyBatch(b.stream, p, count, stepA, stepB, stepC))
	got := b.get(p.C, len(z))
	tolerance := 2e-5
	switch {
	case b.Rounding == Exact:
	case b.stream.blas.of != nil && b.fake == 0: // NVIDIA's rounds as it likes
		tolerance = 8e-2
	default:
		tolerance = 1e-4
	}
	x, y = round(x, b.Rounding), round(y, b.Rounding)
	for i := range count {
		want := p.reference(x[i*stepA:], y[i*stepB:], z[i*stepC:(i+1)*stepC], bias)
		b.near(fmt.Sprintf("%+v, %d of %d", p, i, count), got[i*stepC:(i+1)*stepC], want, tolerance*float64(1+p.K/64))
	}
}
