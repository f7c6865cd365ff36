//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// All orders of up to 8 axes, and parts of them.
func TestArrangeManyAxes(t *testing.T) {
	b := start(t)
	for range 80 {
		k := 1 + b.IntN(8)
		sizes, order := make([]int, k), b.Perm(k)
		n := 1
		for i := range sizes {
			sizes[i] = 2 + b.IntN(3)
			n *= sizes[i]
		}
		to, from := make([]int, k), make([]int, k)
		step := 1
		for i := k - 1; i >= 0; i-- {
			to[i], step = step, step*sizes[i]
		}
		step = 1
		for i := k - 1; i >= 0; i-- {
			from[order[i]], step = step, step*sizes[order[i]]
		}
		axes := make([]Axis, k)
		for i := range axes {
			axes[i] = Axis{sizes[i], to[i], from[i]}
		}
		x := b.normals(n)
		want := make([]float64, n)
		for i := range want {
			at, rest := 0, i
			for j := k - 1; j >= 0; j-- {
				at += rest % sizes[j] * from[j]
				rest /= sizes[j]
			}
			want[i] = float64(x[at])
		}
		dst := b.room(n)
		b.must(Arrange(b.stream, dst, b.put(x), axes...))
		b.near(fmt.Sprint(axes), b.get(dst, n), want, 0)
	}
}

// Functions of numbers that are far from 0, or next to it.
func TestFunctionsFarFromZero(t *testing.T) {
	b := start(t)
	const n = 4000
	x, ones := b.normals(n), make([]float32, n)
	for i := range x {
		x[i] *= float32(math.Pow(10, 42*b.Float64()-6))
		if math.IsInf(float64(x[i]), 0) {
			x[i] = 1e5
		}
		ones[i] = 1
	}
	px, dst, g := b.put(x), b.room(n), b.put(ones)
	for f, is := range map[Function]func(float64) float64{Sin: math.Sin, Cos: math.Cos, Tanh: math.Tanh, Erf: math.Erf, Sigmoid: sigmoid, Abs: math.Abs, Floor: math.Floor, Ceil: math.Ceil} {
		want := make([]float64, n)
		for i := range x {
			want[i] = is(float64(x[i]))
		}
		b.must(Map(b.stream, f, dst, px, n))
		b.near(fmt.Sprint("far function ", f), b.get(dst, n), want, 2e-6)
	}
	for f, is := range map[Function]func(float64) float64{Sin: math.Cos, Cos: func(x float64) float64 { return -math.Sin(x) }} {
		want := make([]float64, n)
		for i := range x {
			want[i] = is(float64(x[i]))
		}
		b.must(MapGradient(b.stream, f, dst, g, px, 0, n))
		b.near(fmt.Sprint("far slope ", f), b.get(dst, n), want, 2e-6)
	}
}

// As many ranks as there may be.
func TestSumsOfUpToEightRanks(t *testing.T) {
	b := start(t)
	const n = 4 * 1031
	for ranks := 1; ranks <= MostPeers; ranks++ {
		of, want := make([]Pointer, ranks), make([]float64, n)
		sum := make([]float32, n)
		for i := range of {
			x := b.normals(n)
			of[i] = b.put(x)
			for j := range x {
				if i == 0 {
					sum[j] = x[j]
				} else {
					sum[j] += x[j]
				}
			}
		}
		for i := range want {
			want[i] = float64(sum[i])
		}
		for rank := range ranks {
			first, end := ShareOf(n, rank, ranks)
			share := b.room(end - first)
			b.must(SumShare(b.stream, share, of, rank, n))
			b.near(fmt.Sprint("share ", rank, " of ", ranks), b.get(share, end-first), want[first:end], 0)
		}
		for rank := range ranks {
			b.must(SumPeers(b.stream, of, rank, n))
		}
		for rank := range ranks {
			b.near(fmt.Sprint("sum on ", rank, " of ", ranks), b.get(of[rank], n), want, 0)
		}
	}
}

// Powers of what is negative, nothing or infinite.
func TestPowersOfOddNumbers(t *testing.T) {
	b := start(t)
	inf, nan := float32(math.Inf(1)), float32(math.NaN())
	some := []float32{-inf, -1e30, -3, -2, -1, -0.5, float32(math.Copysign(0, -1)), 0, 1e-30, 0.5, 1, 2, 3, 7.5, 1e30, inf, nan}
	var x, y []float32
	var want, slope []float64
	for _, u := range some {
		for _, v := range some {
			x, y = append(x, u), append(y, v)
			w := math.Pow(float64(u), float64(v))
			if math.Abs(w) > math.MaxFloat32 {
				w = math.Copysign(math.Inf(1), w)
			}
			want = append(want, w)
			slope = append(slope, float64(v)*math.Pow(float64(u), float64(v-1)))
		}
	}
	n := len(x)
	ones := make([]float32, n)
	for i := range ones {
		ones[i] = 1
	}
	dst, px, py := b.room(n), Operand{b.put(x), n}, Operand{b.put(y), n}
	b.must(Combine(b.stream, Power, dst, n, px, py))
	for i, got := range b.get(dst, n) {
		if g, w := float64(got), want[i]; !(g == w || g != g && w != w || approx.Close(g, w, 1e-5)) {
			t.Errorf("%g to the power %g is %g, want %g", x[i], y[i], g, w)
		}
	}
	b.must(CombineGradient(b.stream, Power, 0, dst, b.put(ones), n, px, py))
	for i, got := range b.get(dst, n) {
		g, w := float64(got), slope[i]
		if math.Abs(w) > 1e30 || w != w || g != g || math.Abs(float64(x[i])) > 1e20 || math.Abs(float64(y[i])) > 1e20 {
			continue // only what is plain
		}
		if !approx.Close(g, w, 1e-5) {
			t.Errorf("the slope of %g to the power %g is %g, want %g", x[i], y[i], g, w)
		}
	}
}

// Axes that are summed and axes that stay take turns, so that none can be merged.
func TestReduceManyAxes(t *testing.T) {
	b := start(t)
	for rank := 4; rank <= 8; rank++ {
		for _, axes := range []uint{0x55, 0xAA} {
			axes &= 1<<rank - 1
			shape, n, reduced := make([]int, rank), 1, 1
			for k := range shape {
				shape[k] = 2 + b.IntN(2)
				n *= shape[k]
				if axes>>k&1 == 0 {
					reduced *= shape[k]
				}
			}
			x, sums, tops := b.normals(n), make([]float64, reduced), slices.Repeat([]float64{math.Inf(-1)}, reduced)
			for i, v := range x {
				at := place(i, shape, axes)
				sums[at], tops[at] = sums[at]+float64(v), max(tops[at], float64(v))
			}
			px, dst := b.put(x), b.room(reduced)
			b.must(Reduce(b.stream, Sum, dst, px, shape, axes))
			b.near(fmt.Sprintf("sum of %v along %b", shape, axes), b.get(dst, reduced), sums, 1e-6)
			b.must(Reduce(b.stream, Max, dst, px, shape, axes))
			b.near(fmt.Sprintf("max of %v along %b", shape, axes), b.get(dst, reduced), tops, 0)
		}
	}
}

// Whole squares of 128 and ragged ones, in each rounding, with each way that the factors may lie.
func TestMultiplyLargeSquares(t *testing.T) {
	b := start(t)
	b.Device.processors = 1
	for trial := range 8 * int(roundings) {
		b.Rounding = Rounding(trial / 8)
		product(b, Product{
			M: 128 + 3*(trial&1), N: 128 + 5*(trial>>1&1), K: 32 + b.IntN(2),
			TransA: trial&2 != 0, TransB: trial&4 != 0, Alpha: 0.5, Beta: float32(b.IntN(2)), ReLU: b.IntN(2) == 0,
		}, 1)
	}
	if !strings.HasPrefix(b.tiling(128, 128, 32, 1).kernel, "multiply128") {
		t.Error("smaller squares were tested")
	}
}
