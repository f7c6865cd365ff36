package dgemm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// random returns a product with random transposes, strides and factors. The gaps between the rows of A and B hold
// NaN, as does C if Beta is 0.
func random(r *rand.Rand, m, n, k int) Product {
	matrix := func(rows, cols int, transposed bool, scale, gap float64) ([]float64, int) {
		if transposed {
			rows, cols = cols, rows
		}
		stride := cols + r.IntN(2)*r.IntN(10)
		x := slices.Repeat([]float64{gap}, (rows-1)*stride+cols)
		for i := range rows {
			for j := range cols {
				x[i*stride+j] = scale * (r.Float64() - 0.5)
			}
		}
		return x, stride
	}
	p := Product{M: m, N: n, K: k, TransA: r.IntN(2) == 0, TransB: r.IntN(2) == 0}
	p.Alpha = []float64{1, -0.3}[r.IntN(2)]
	p.Beta = []float64{0, math.Copysign(0, -1), 1, 0.7}[r.IntN(4)]
	scale := 1.0
	if p.Beta == 0 {
		scale = math.NaN()
	}
	p.A, p.LDA = matrix(m, k, p.TransA, 1, math.NaN())
	p.B, p.LDB = matrix(k, n, p.TransB, 1, math.NaN())
	p.C, p.LDC = matrix(m, n, false, scale, 77)
	return p
}

func describe(l *level, p Product) string {
	p.A, p.B, p.C = nil, nil, nil
	return fmt.Sprintf("%s: %+v", l.name, p)
}

// naive returns what C must hold after p.
func naive(p Product) []float64 {
	at := func(x []float64, stride, i, j int, transposed bool) float64 {
		if transposed {
			i, j = j, i
		}
		return x[i*stride+j]
	}
	c := slices.Clone(p.C)
	for i := range p.M {
		for j := range p.N {
			sum := 0.0
			for k := range p.K {
				sum += p.Alpha * at(p.A, p.LDA, i, k, p.TransA) * at(p.B, p.LDB, k, j, p.TransB)
			}
			if p.Beta != 0 {
				sum += p.Beta * c[i*p.LDC+j]
			}
			c[i*p.LDC+j] = sum
		}
	}
	return c
}

// check compares every level with naive, including the gaps between the rows of C.
func check(t *testing.T, w *Workspace, p Product) {
	t.Helper()
	before, want := slices.Clone(p.C), naive(p)
	for _, l := range levels {
		copy(p.C, before)
		l.multiply(w, &p)
		for i, got := range p.C {
			if !approx.Equal(got, want[i], 1e-12) {
				t.Fatalf("%s: C[%d] = %g, want %g", describe(l, p), i, got, want[i])
			}
		}
	}
}

func TestLevelsMatchNaive(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var w Workspace
	for range 2000 {
		check(t, &w, random(r, 1+r.IntN(20), 1+r.IntN(52), 1+r.IntN(12)))
	}
	for range 40 {
		check(t, &w, random(r, 1+r.IntN(70), 1+r.IntN(300), 1+r.IntN(3*maxDepth)))
		check(t, &w, random(r, 1+r.IntN(3), 1+r.IntN(300), 1+r.IntN(3*maxDepth)))
	}
}

func TestSameBitsForAnyThreads(t *testing.T) {
	defer parallel.SetThreads(parallel.Threads())
	r := rand.New(rand.NewPCG(3, 4))
	var w Workspace
	sizes := [][3]int{{901, 37, 130}, {37, 801, 400}, {20, 9, 9000}, {9, 30, 9000}, {1, 700, 700}}
	for _, size := range slices.Repeat(sizes, 6) {
		p := random(r, size[0], size[1], size[2])
		for _, l := range levels {
			result := func(threads int) []float64 {
				parallel.SetThreads(threads)
				q := p
				q.C = slices.Clone(p.C)
				l.multiply(&w, &q)
				return q.C
			}
			want := result(1)
			for _, threads := range []int{2, 3, 7} {
				if !slices.Equal(result(threads), want) {
					t.Fatalf("%s: %d threads and 1 thread differ", describe(l, p), threads)
				}
			}
		}
	}
}

func TestMultiplyDoesNotAllocate(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var w Workspace
	for range 10 {
		p := random(r, 50, 150, 400)
		if n := testing.AllocsPerRun(5, func() { Multiply(&w, &p) }); n != 0 {
			t.Fatalf("%g allocations per product, want 0", n)
		}
	}
}
