package blas

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/gonum"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func randomFloats(r *rand.Rand, n int) []float64 {
	x := make([]float64, n)
	for i := range x {
		x[i] = r.Float64() - 0.5
	}
	return x
}

// compareDgemm compares a random product, which may be empty, with gonum's.
func compareDgemm(t *testing.T, r *rand.Rand) {
	kinds := []blas.Transpose{blas.NoTrans, blas.Trans, blas.ConjTrans}
	most := []int{4, 20, 150}[r.IntN(3)]
	m, n, k := r.IntN(most), r.IntN(most), r.IntN(most)
	lda, ldb, ldc := max(m, k)+1, max(k, n)+1, n+1
	a, b, c := randomFloats(r, lda*lda), randomFloats(r, ldb*ldb), randomFloats(r, (m+1)*ldc)
	tA, tB, alpha, beta := kinds[r.IntN(3)], kinds[r.IntN(3)], float64(r.IntN(3)), float64(r.IntN(3))
	if beta == 0 && m*n > 0 {
		c[0] = math.NaN()
	}
	want := slices.Clone(c)
	gonum.Implementation{}.Dgemm(tA, tB, m, n, k, alpha, a, lda, b, ldb, beta, want, ldc)
	fastBLAS{}.Dgemm(tA, tB, m, n, k, alpha, a, lda, b, ldb, beta, c, ldc)
	for i := range c {
		if !approx.Equal(c[i], want[i], 1e-12) {
			t.Errorf("%d×%d by %d×%d, %c and %c: element %d is %g, want %g", m, k, k, n, tA, tB, i, c[i], want[i])
			return
		}
	}
}

func TestConcurrentDgemmMatchesGonum(t *testing.T) {
	defer parallel.SetThreads(parallel.SetThreads(3))
	var wg sync.WaitGroup
	for seed := range uint64(4) {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(seed, 2))
			for i := 0; i < 300 && !t.Failed(); i++ {
				compareDgemm(t, r)
			}
		})
	}
	wg.Wait()
}

func TestDgemmPanicsLikeGonum(t *testing.T) {
	const n = 16
	x := make([]float64, n*n)
	for i, bad := range []struct {
		tA      blas.Transpose
		lda     int
		a, b, c []float64
	}{
		{'x', n, x, x, x},
		{blas.NoTrans, n - 1, x, x, x},
		{blas.Trans, n, x[1:], x, x},
		{blas.NoTrans, n, x, x[1:], x},
		{blas.NoTrans, n, x, x, x[1:]},
	} {
		panicOf := func(b blas.Float64) (value any) {
			defer func() { value = recover() }()
			b.Dgemm(bad.tA, blas.NoTrans, n, n, n, 1, bad.a, bad.lda, bad.b, n, 0, bad.c, n)
			return nil
		}
		if got, want := panicOf(fastBLAS{}), panicOf(gonum.Implementation{}); want == nil || got != want {
			t.Errorf("case %d: panics with %v, gonum with %v", i, got, want)
		}
	}
}

// BenchmarkDgemm times the forward product and both gradients of some layers. The flag -cpu sets the threads.
func BenchmarkDgemm(b *testing.B) {
	const plain, transposed = blas.NoTrans, blas.Trans
	for _, dense := range [][3]int{{4, 2, 4}, {8, 8, 8}, {1, 64, 64}, {100, 784, 300}, {100, 300, 100}, {100, 100, 10}} {
		rows, in, out := dense[0], dense[1], dense[2]
		benchmarkProduct(b, plain, plain, rows, in, out)
		benchmarkProduct(b, plain, transposed, rows, out, in)
		benchmarkProduct(b, transposed, plain, in, rows, out)
	}
	for _, im2col := range [][3]int{{25088, 9, 32}, {6272, 288, 64}, {1568, 576, 128}} {
		rows, in, out := im2col[0], im2col[1], im2col[2]
		benchmarkProduct(b, plain, transposed, rows, in, out)
		benchmarkProduct(b, plain, plain, rows, out, in)
		benchmarkProduct(b, transposed, plain, out, rows, in)
	}
}

func benchmarkProduct(b *testing.B, tA, tB blas.Transpose, m, k, n int) {
	r := rand.New(rand.NewPCG(1, 2))
	x, y, c := randomFloats(r, m*k), randomFloats(r, k*n), randomFloats(r, m*n)
	lda, ldb := k, n
	if tA != blas.NoTrans {
		lda = m
	}
	if tB != blas.NoTrans {
		ldb = k
	}
	run := func(name string, library blas.Float64) {
		b.Run(fmt.Sprintf("%dx%dx%d-%c%c/%s", m, k, n, tA, tB, name), func(b *testing.B) {
			defer parallel.SetThreads(parallel.SetThreads(runtime.GOMAXPROCS(0)))
			b.ReportAllocs()
			for b.Loop() {
				library.Dgemm(tA, tB, m, n, k, 1, x, lda, y, ldb, 0, c, n)
			}
			b.ReportMetric(2*float64(m*n*k)*float64(b.N)/float64(b.Elapsed()), "GFLOPS")
		})
	}
	run("gorun", fastBLAS{})
	run("gonum", gonum.Implementation{})
}
