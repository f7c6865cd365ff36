package vec

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// eachLevel runs f for every level. The portable one is compared with float64 like the others.
func eachLevel(t *testing.T, f func(t *testing.T, l *level)) {
	for _, l := range levels {
		t.Run(l.name, func(t *testing.T) { f(t, l) })
	}
}

// numbers are all kinds of float32: zeros, infinities, NaNs, denormals, the bounds at which
// results overflow or vanish, random bits, and ordinary sizes.
func numbers(r *rand.Rand, n int) []float32 {
	special := []float32{
		0, float32(math.Copysign(0, -1)), float32(math.Inf(1)), float32(math.Inf(-1)), float32(math.NaN()),
		math.MaxFloat32, -math.MaxFloat32, math.SmallestNonzeroFloat32, -math.SmallestNonzeroFloat32, 0x1p-126, 1, -1,
		88.72283, 88.72284, -87.33655, -103.97207, -103.97208, -104, 89, -105, 1e4, -1e4, 0.55, 0.9277344, 1.3119949, 2.0 / 3, 4.0 / 3,
	}
	x := make([]float32, n)
	for i := range x {
		switch k := r.IntN(10); {
		case i < len(special):
			x[i] = special[i]
		case k < 3:
			x[i] = math.Float32frombits(r.Uint32())
		case k < 6:
			x[i] = float32(r.NormFloat64())
		default:
			x[i] = float32(r.NormFloat64() * 40)
		}
	}
	return x
}

// ulps is how many units in the last place got is from want.
func ulps(got float32, want float64) float64 {
	if math.IsNaN(want) || math.IsNaN(float64(got)) {
		if math.IsNaN(want) && math.IsNaN(float64(got)) {
			return 0
		}
		return math.Inf(1)
	}
	if nearest := float32(want); math.IsInf(float64(nearest), 0) {
		if got == nearest {
			return 0
		}
		want = math.Copysign(0x1p128, want)
	}
	_, e := math.Frexp(want)
	return approx.Diff(float64(got), want) / math.Ldexp(1, max(e-24, -149))
}

var functions = []struct {
	name   string
	kernel func(l *level) unary
	want   func(x float64) float64
	ulps   float64 // of error allowed
	share  float64 // or of error relative to x
}{
	{"exp", func(l *level) unary { return l.exp }, math.Exp, 2, 0},
	{"log", func(l *level) unary { return l.log }, math.Log, 2, 0},
	{"tanh", func(l *level) unary { return l.tanh }, math.Tanh, 2, 0},
	{"sigmoid", func(l *level) unary { return l.sigmoid }, sigmoid, 3, 0},
	{"erf", func(l *level) unary { return l.erf }, math.Erf, 2, 0},
	{"gelu", func(l *level) unary { return l.gelu }, func(x float64) float64 { return finiteBelow(x) * normal(x) }, 4, 0x1p-22},
	{"geluTanh", func(l *level) unary { return l.geluTanh }, func(x float64) float64 {
		return finiteBelow(x) * sigmoid(2*math.Sqrt(2/math.Pi)*(x+0.044715*x*x*x))
	}, 4, 0x1p-22},
	{"silu", func(l *level) unary { return l.silu }, func(x float64) float64 { return finiteBelow(x) * sigmoid(x) }, 4, 0x1p-140},
	{"relu", func(l *level) unary { return l.relu }, func(x float64) float64 { return max(x, 0) }, 0, 0},
}

func TestFunctions(t *testing.T) {
	x := numbers(rand.New(rand.NewPCG(1, 2)), 60_003)
	got := make([]float32, len(x))
	eachLevel(t, func(t *testing.T, l *level) {
		for _, f := range functions {
			f.kernel(l).on(got, x)
			worst, at := 0.0, 0
			for i, v := range x {
				want := f.want(float64(v))
				d := ulps(got[i], want)
				if d > f.ulps && approx.Equal(float64(got[i]), want, f.share*math.Abs(float64(v))) {
					continue
				}
				if d > worst {
					worst, at = d, i
				}
			}
			t.Logf("%s: %.2f ulp at %g", f.name, worst, x[at])
			if worst > f.ulps {
				t.Errorf("%s(%g) = %g, want %g: %.2f ulp", f.name, x[at], got[at], f.want(float64(x[at])), worst)
			}
		}
	})
}

// slope is f's derivative from four of its values.
func slope(f func(float64) float64, x float64) float64 {
	const h = 1e-3
	return (8*(f(x+h)-f(x-h)) - (f(x+2*h) - f(x-2*h))) / (12 * h)
}

func TestGradients(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	x, g := make([]float32, 5_000), make([]float32, 5_000)
	for i := range x {
		x[i], g[i] = float32(r.NormFloat64()*4), float32(r.NormFloat64())
	}
	got, y := make([]float32, len(x)), make([]float32, len(x))
	eachLevel(t, func(t *testing.T, l *level) {
		for _, f := range []struct {
			name     string
			of       func(x float64) float64
			gradient binary
			result   unary // which the gradient is of, or nil
		}{
			{"tanh", math.Tanh, l.tanhGradient, l.tanh},
			{"sigmoid", sigmoid, l.sigmoidGradient, l.sigmoid},
			{"gelu", func(x float64) float64 { return x * normal(x) }, l.geluGradient, nil},
			{"geluTanh", func(x float64) float64 { return x / (1 + math.Exp(-geluA*x-geluB*x*x*x)) }, l.geluTanhGradient, nil},
			{"silu", func(x float64) float64 { return x * sigmoid(x) }, l.siluGradient, nil},
		} {
			of := x
			if f.result != nil {
				f.result.on(y, x)
				of = y
			}
			f.gradient.on(got, of, g)
			for i, v := range got {
				want := slope(f.of, float64(x[i])) * float64(g[i])
				if !approx.Equal(float64(v), want, 4e-6*(1+math.Abs(want))) {
					t.Fatalf("gradient of %s at %g is %g, want %g", f.name, x[i], v, want)
				}
			}
		}
	})
}

// TestGradientsFarOut has the gradients settle where their functions are straight.
func TestGradientsFarOut(t *testing.T) {
	inf := float32(math.Inf(1))
	x := []float32{200, 1e5, 1e20, math.MaxFloat32, inf, -200, -1e5, -1e20, -math.MaxFloat32, -inf, float32(math.NaN())}
	ones, got := make([]float32, len(x)), make([]float32, len(x))
	for i := range ones {
		ones[i] = 1
	}
	eachLevel(t, func(t *testing.T, l *level) {
		for name, f := range map[string]binary{"gelu": l.geluGradient, "geluTanh": l.geluTanhGradient, "silu": l.siluGradient} {
			f.on(got, x, ones)
			for i, v := range x {
				want := max(0, math.Copysign(1, float64(v)))
				if v != v {
					want = math.NaN()
				}
				if ulps(got[i], want) > 0 {
					t.Errorf("gradient of %s at %g is %g, want %g", name, v, got[i], want)
				}
			}
		}
	})
}

func TestCombinations(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	x, y := numbers(r, 5_003), numbers(r, 10_007)
	r.Shuffle(len(x), func(i, j int) { x[i], x[j] = x[j], x[i] })
	got := make([]float32, len(x))
	eachLevel(t, func(t *testing.T, l *level) {
		for name, f := range map[string]struct {
			kernel binary
			want   func(x, y float32) float32
		}{
			"add": {l.add, func(x, y float32) float32 { return x + y }},
			"sub": {l.sub, func(x, y float32) float32 { return x - y }},
			"mul": {l.mul, func(x, y float32) float32 { return x * y }},
			"div": {l.div, func(x, y float32) float32 { return x / y }},
			"reluGradient": {l.reluGradient, func(x, y float32) float32 {
				if x > 0 {
					return y
				}
				return 0
			}},
			"scale": {func(dst, x, y *float32, n int) { l.scale(dst, x, -1.5, n) }, func(x, _ float32) float32 { return -1.5 * x }},
			"addScaled": {func(dst, x, y *float32, n int) {
				copy(slice(dst, n), slice(y, n))
				l.addScaled(dst, x, 2, n)
			}, func(x, y float32) float32 { return y + 2*x }},
		} {
			f.kernel.on(got, x, y)
			for i, v := range got {
				if want := f.want(x[i], y[i]); ulps(v, float64(want)) > 0 {
					// 2·x overflows before y is added only where the two are rounded apart.
					if fused := float64(y[i]) + 2*float64(x[i]); name == "addScaled" && ulps(v, fused) <= 0.5 {
						continue
					}
					t.Fatalf("%s of %g and %g is %g, want %g", name, x[i], y[i], v, want)
				}
			}
		}
	})
}
