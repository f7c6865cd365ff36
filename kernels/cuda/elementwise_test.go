//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"testing"
)

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

func normal(x float64) float64 { return math.Erfc(-x/math.Sqrt2) / 2 }

func geluTanh(x float64) float64 { return x * sigmoid(2*math.Sqrt(2/math.Pi)*(x+0.044715*x*x*x)) }

// derivative of what has none written down.
func derivative(f func(float64) float64) func(x, y float64) float64 {
	return func(x, _ float64) float64 { return (f(x+1e-5) - f(x-1e-5)) / 2e-5 }
}

func step(float64) float64 { return 0 }

var curves = map[Function]struct {
	of    func(x float64) float64
	slope func(x, y float64) float64
}{
	Abs:      {math.Abs, func(x, _ float64) float64 { return math.Copysign(1, x) }},
	Sign:     {func(x float64) float64 { return math.Copysign(1, x) }, derivative(step)},
	Ceil:     {math.Ceil, derivative(step)},
	Floor:    {math.Floor, derivative(step)},
	Sin:      {math.Sin, derivative(math.Sin)},
	Cos:      {math.Cos, derivative(math.Cos)},
	Exp:      {math.Exp, derivative(math.Exp)},
	Log:      {math.Log, func(x, _ float64) float64 { return 1 / x }},
	Log2:     {math.Log2, func(x, _ float64) float64 { return 1 / x / math.Ln2 }},
	Negative: {func(x float64) float64 { return -x }, func(x, _ float64) float64 { return -1 }},
	Square:   {func(x float64) float64 { return x * x }, func(x, _ float64) float64 { return 2 * x }},
	Root:     {math.Sqrt, func(x, _ float64) float64 { return 0.5 / math.Sqrt(x) }},
	Inverse:  {func(x float64) float64 { return 1 / x }, func(x, _ float64) float64 { return -1 / x / x }},
	Cube:     {func(x float64) float64 { return x * x * x }, func(x, _ float64) float64 { return 3 * x * x }},
	Tanh:     {math.Tanh, derivative(math.Tanh)},
	Sigmoid:  {sigmoid, derivative(sigmoid)},
	Log1p:    {math.Log1p, func(x, _ float64) float64 { return 1 / (1 + x) }},
	Expm1:    {math.Expm1, derivative(math.Expm1)},
	Erf:      {math.Erf, derivative(math.Erf)},
	Softplus: {func(x float64) float64 { return math.Log1p(math.Exp(x)) }, func(x, _ float64) float64 { return sigmoid(x) }},
	GELU:     {func(x float64) float64 { return x * normal(x) }, derivative(func(x float64) float64 { return x * normal(x) })},
	GELUTanh: {geluTanh, derivative(geluTanh)},
	SiLU:     {func(x float64) float64 { return x * sigmoid(x) }, derivative(func(x float64) float64 { return x * sigmoid(x) })},
	ReLU:     {func(x float64) float64 { return max(x, 0) }, func(x, _ float64) float64 { return max(math.Copysign(1, x), 0) }},
}

func TestMap(t *testing.T) {
	b := start(t)
	if len(curves) != int(ReLU)+1 {
		t.Fatalf("%d curves are tested, not %d", len(curves), ReLU+1)
	}
	const n = 1000
	x, g := b.normals(n), b.normals(n)
	px, pg, dst := b.put(x), b.put(g), b.room(n)
	for f, is := range curves {
		want, slopes := make([]float64, n), make([]float64, n)
		for i := range x {
			want[i] = is.of(float64(x[i]))
			slopes[i] = float64(g[i]) * is.slope(float64(x[i]), want[i])
			if want[i] != want[i] {
				slopes[i] = want[i] // there is no slope outside of a function's domain
			}
		}
		b.must(Map(b.stream, f, dst, px, n))
		y := b.get(dst, n)
		b.near(fmt.Sprint("function ", f), y, want, 2e-6)
		b.must(MapGradient(b.stream, f, dst, pg, px, dst, n))
		got := b.get(dst, n)
		for i := range got {
			if want[i] != want[i] {
				got[i] = float32(want[i])
			}
		}
		b.near(fmt.Sprint("slope of function ", f), got, slopes, 1e-5)
	}
}

// Activations of what is infinite, or a NaN, are what package vec says.
func TestActivationsAtTheEnds(t *testing.T) {
	b := start(t)
	ends := []float32{float32(math.Inf(-1)), -math.MaxFloat32, -100, 0, 100, math.MaxFloat32, float32(math.Inf(1)), float32(math.NaN())}
	x := b.put(ends)
	inf, nan := math.Inf(1), math.NaN()
	for f, want := range map[Function][]float64{
		GELU:     {0, 0, 0, 0, 100, math.MaxFloat32, inf, nan},
		GELUTanh: {0, 0, 0, 0, 100, math.MaxFloat32, inf, nan},
		SiLU:     {0, 0, 0, 0, 100, math.MaxFloat32, inf, nan},
		ReLU:     {0, 0, 0, 0, 100, math.MaxFloat32, inf, nan},
		Tanh:     {-1, -1, -1, 0, 1, 1, 1, nan},
		Sigmoid:  {0, 0, 0, 0.5, 1, 1, 1, nan},
		Softplus: {0, 0, 0, math.Ln2, 100, math.MaxFloat32, inf, nan},
	} {
		dst := b.room(len(ends))
		b.must(Map(b.stream, f, dst, x, len(ends)))
		b.near(fmt.Sprint("function ", f), b.get(dst, len(ends)), want, 1e-6)
	}
}

func truth(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

func TestCombine(t *testing.T) {
	b := start(t)
	none := func(a, b float64) float64 { return 0 }
	for f, is := range []struct{ of, left, right func(a, b float64) float64 }{
		Add:            {func(a, b float64) float64 { return a + b }, func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return 1 }},
		Subtract:       {func(a, b float64) float64 { return a - b }, func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return -1 }},
		Multiplied:     {func(a, b float64) float64 { return a * b }, func(a, b float64) float64 { return b }, func(a, b float64) float64 { return a }},
		Divide:         {func(a, b float64) float64 { return a / b }, func(a, b float64) float64 { return 1 / b }, func(a, b float64) float64 { return -a / b / b }},
		Power:          {math.Pow, func(a, b float64) float64 { return b * math.Pow(a, b-1) }, func(a, b float64) float64 { return math.Pow(a, b) * math.Log(a) }},
		Less:           {func(a, b float64) float64 { return truth(a < b) }, none, none},
		Greater:        {func(a, b float64) float64 { return truth(a > b) }, none, none},
		LessOrEqual:    {func(a, b float64) float64 { return truth(a <= b) }, none, none},
		GreaterOrEqual: {func(a, b float64) float64 { return truth(a >= b) }, none, none},
		Equal:          {func(a, b float64) float64 { return truth(a == b) }, none, none},
		Unequal:        {func(a, b float64) float64 { return truth(a != b) }, none, none},
	} {
		for _, sizes := range [][2]int{{600, 600}, {600, 1}, {1, 600}, {600, 30}} {
			const n = 600
			x, y, g := b.normals(sizes[0]), b.normals(sizes[1]), b.normals(n)
			if len(y) > 3 {
				copy(y[:3], x) // equal ones
			}
			if Combination(f) == Power {
				for i := range x {
					x[i] = 0.5 + x[i]*x[i]
				}
			}
			left, right := Operand{b.put(x), len(x)}, Operand{b.put(y), len(y)}
			want, ofX, ofY := make([]float64, n), make([]float64, n), make([]float64, n)
			for i := range n {
				u, v := float64(x[i%len(x)]), float64(y[i%len(y)])
				want[i], ofX[i], ofY[i] = is.of(u, v), float64(g[i])*is.left(u, v), float64(g[i])*is.right(u, v)
			}
			dst, given := b.room(n), b.put(g)
			b.must(Combine(b.stream, Combination(f), dst, n, left, right))
			b.near(fmt.Sprint("combination ", f, sizes), b.get(dst, n), want, 1e-5)
			b.must(CombineGradient(b.stream, Combination(f), 0, dst, given, n, left, right))
			b.near(fmt.Sprint("left slope of ", f, sizes), b.get(dst, n), ofX, 1e-5)
			b.must(CombineGradient(b.stream, Combination(f), 1, dst, given, n, left, right))
			b.near(fmt.Sprint("right slope of ", f, sizes), b.get(dst, n), ofY, 1e-5)
		}
	}
}
