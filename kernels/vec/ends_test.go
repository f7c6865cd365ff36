package vec

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// TestEnds has every length up to 150 end where it should, at any alignment, between guards.
func TestEnds(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	eachLevel(t, func(t *testing.T, l *level) {
		for n := 1; n <= 150; n += 1 + n/40 {
			memory := make([]float32, n+64)
			for i := range memory {
				memory[i] = 12345
			}
			from := 16 + r.IntN(16)
			x, y := normals(r, n), normals(r, n)
			for name, f := range l.writers() {
				dst := memory[from:][:n]
				f(dst, x, y)
				for i, v := range memory {
					if (i < from || i >= from+n) && v != 12345 {
						t.Fatalf("%s of %d numbers wrote %g at %d", name, n, v, i-from)
					}
				}
				want := make([]float32, n)
				levels[0].writers()[name](want, x, y)
				for i := range want {
					if !approx.Equal(dst[i], want[i], 1e-4*(1+math.Abs(float64(want[i])))) {
						t.Fatalf("%s of %d numbers: %d is %g, want %g", name, n, i, dst[i], want[i])
					}
				}
			}
		}
	})
}

// writers are kernels of all shapes that write.
func (l *level) writers() map[string]func(dst, x, y []float32) {
	return map[string]func(dst, x, y []float32){
		"gelu":            l.gelu.on1,
		"relu":            l.relu.on1,
		"add":             l.add.on,
		"siluGradient":    l.siluGradient.on,
		"softmaxGradient": l.softmaxGradient.on,
		"softmax":         func(dst, x, _ []float32) { l.softmax(&dst[0], &x[0], len(x)) },
		"expShifted":      func(dst, x, _ []float32) { l.expShifted(&dst[0], &x[0], 3, len(x)) },
		"normalize":       func(dst, x, y []float32) { l.normalize(&dst[0], &x[0], &y[0], &y[0], 1, 2, len(x)) },
		"normalizeGain":   func(dst, x, y []float32) { l.normalizeGain(&dst[0], &x[0], &y[0], 2, len(x)) },
		"normGradient":    func(dst, x, y []float32) { l.normGradient(&dst[0], &x[0], &y[0], &y[0], 1, 2, 3, 4, len(x)) },
		"affine":          func(dst, x, _ []float32) { l.affine.on(dst, x, 2, 3) },
		"affineReLU":      func(dst, x, _ []float32) { l.affineReLU.on(dst, x, 2, -1) },
		"combine":         func(dst, x, y []float32) { l.combine(&dst[0], &x[0], &y[0], 2, 3, 4, len(x)) },
		"dropout":         func(dst, x, _ []float32) { l.drop(dst, x, 99, 0.25) },
	}
}

func (f unary) on1(dst, x, _ []float32) { f.on(dst, x) }

// TestLongArraysAreCut has no kernel keep its processor for long, and all of an array computed.
func TestLongArraysAreCut(t *testing.T) {
	x := make([]float32, 2*maxPerCall+5)
	for i := range x {
		x[i] = float32(i)
	}
	dst, most := make([]float32, len(x)), 0
	binary(func(dst, x, y *float32, n int) {
		most = max(most, n)
		fastest.add(dst, x, y, n)
	}).on(dst, x, x)
	if most > maxPerCall {
		t.Errorf("%d numbers at once, want at most %d", most, maxPerCall)
	}
	for i, got := range dst {
		if want := 2 * float32(i); got != want {
			t.Fatalf("number %d is %g, want %g", i, got, want)
		}
	}
}
