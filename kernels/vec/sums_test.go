package vec

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func normals(r *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return x
}

func near(t *testing.T, what string, n int, got float32, want, bound float64) {
	t.Helper()
	if !approx.Equal(float64(got), want, bound) {
		t.Fatalf("%s of %d numbers is %g, want %g", what, n, got, want)
	}
}

func TestSums(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	eachLevel(t, func(t *testing.T, l *level) {
		for _, n := range append(r.Perm(150)[:60], 20_000) {
			n++
			x, y, z := normals(r, n), normals(r, n), normals(r, n)
			var sum, squares, about, dot, exp, h, product, given, along float64
			for i, v := range x {
				a, b, c := float64(v), float64(y[i]), float64(z[i])
				sum += a
				squares += a * a
				about += (a - 0.5) * (a - 0.5)
				dot += a * b
				exp += math.Exp(a - 1)
				h += b * c
				given += c
				along += c * (a - 0.5)
				product += b * c * (a - 0.5) * 3
			}
			bound := 1e-6 * (10 + float64(n))
			near(t, "sum", n, l.sum.of(x), sum, bound)
			near(t, "sum of squares", n, l.sumSquares.of(x), squares, bound)
			near(t, "sum of deviations", n, l.sumDeviations.of(x, 0.5), about, bound)
			near(t, "dot product", n, l.dot(&x[0], &y[0], n), dot, bound)
			near(t, "sum of exponentials", n, l.sumExp.of(x, 1), exp, 3*bound)
			dst := make([]float32, n)
			near(t, "sum of shifted exponentials", n, l.expShifted(&dst[0], &x[0], 1, n), exp, 3*bound)
			s, p := l.normSums(&x[0], &y[0], &z[0], 0.5, 3, n)
			near(t, "normalised sum", n, s, h, bound)
			near(t, "normalised product", n, p, product, 6*bound)
			s, p = l.sumsAbout(&x[0], &z[0], 0.5, n)
			near(t, "sum of gradients", n, s, given, bound)
			near(t, "product of gradients", n, p, along, bound)
		}
	})
}

func TestMax(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	eachLevel(t, func(t *testing.T, l *level) {
		for n := 1; n < 150; n++ {
			x := normals(r, n)
			for i := range x {
				x[i] -= 10 // a zero from beyond the end would win
			}
			want := float32(math.Inf(-1))
			for _, v := range x {
				want = max(want, v)
			}
			if got := l.largest.of(x); got != want {
				t.Fatalf("maximum of %d numbers is %g, want %g", n, got, want)
			}
			x[r.IntN(n)] = float32(math.NaN())
			if got := l.largest.of(x); got == got {
				t.Fatalf("maximum of %d numbers, one a NaN, is %g", n, got)
			}
		}
	})
}

func TestSoftmax(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for _, n := range []int{1, 2, 10, 16, 33, 1000} {
		x := normals(r, n)
		for i := range x {
			x[i] = x[i]*10 + 300
		}
		sum := 0.0
		for _, v := range x {
			sum += math.Exp(float64(v) - 300)
		}
		eachLevel(t, func(t *testing.T, l *level) {
			got := make([]float32, n)
			most, total := l.softmax(&got[0], &x[0], n)
			for i, v := range x {
				near(t, "softmax", n, got[i], math.Exp(float64(v)-300)/sum, 1e-6)
			}
			near(t, "logarithm of the sum", n, logOf(most, total), 300+math.Log(sum), 1e-4)
		})
		near(t, "log-sum-exp", n, LogSumExp(x), 300+math.Log(sum), 1e-4)
	}
	inf := float32(math.Inf(1))
	for _, c := range []struct {
		x    []float32
		want float64
	}{
		{[]float32{-inf, -inf}, math.Inf(-1)},
		{[]float32{1, inf}, math.Inf(1)},
		{[]float32{-inf, 2}, 2},
		{nil, math.Inf(-1)},
		{[]float32{1, float32(math.NaN())}, math.NaN()},
	} {
		if got := LogSumExp(c.x); ulps(got, c.want) > 0 {
			t.Errorf("log-sum-exp of %g is %g, want %g", c.x, got, c.want)
		}
	}
}

func TestRows(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	eachLevel(t, func(t *testing.T, l *level) {
		for range 50 {
			rows, n := r.IntN(12), 1+r.IntN(100)
			x := normals(r, rows*n+1)[:rows*n]
			got := normals(r, n)
			want := make([]float64, n)
			for j := range want {
				want[j] = float64(got[j])
				for i := range rows {
					want[j] += float64(x[i*n+j])
				}
			}
			l.addRows(&got[0], &x[:1][0], rows, n)
			for j := range want {
				near(t, "sum of rows", n, got[j], want[j], 1e-5)
			}
		}
		for n := 1; n < 100; n++ {
			x, g := normals(r, n), normals(r, n)
			got := normals(r, n)
			was := append([]float32(nil), got...)
			l.addNormalized(&got[0], &x[0], &g[0], 0.5, 2, n)
			for j := range got {
				near(t, "sum of normalised", n, got[j], float64(was[j]+g[j]*(x[j]-0.5)*2), 1e-5)
			}
		}
	})
	row := []float32{1, 2, 3}
	got := make([]float32, 6)
	AddRow(got, []float32{0, 0, 0, 10, 10, 10}, row)
	for i, want := range []float32{1, 2, 3, 11, 12, 13} {
		if got[i] != want {
			t.Errorf("with the row added, number %d is %g, want %g", i, got[i], want)
		}
	}
}

func TestAllocatesNothing(t *testing.T) {
	x, y := make([]float32, 1000), make([]float32, 1000)
	if n := testing.AllocsPerRun(10, func() {
		Softmax(y, x)
		GELU(y, x)
		Add(y, y, x)
		Dropout(y, x, 1, 0.5)
		Normalize(y, x, x, x, Sum(x), 1)
	}); n > 0 {
		t.Errorf("functions allocate %g times", n)
	}
}

func TestShortArraysPanic(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("an array shorter than the result was taken")
		}
	}()
	Add(make([]float32, 5), make([]float32, 5), make([]float32, 4))
}
