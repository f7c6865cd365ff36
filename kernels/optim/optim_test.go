package optim

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

var (
	moments = Moments{Beta1: 0.9, Fresh1: 0.1, Beta2: 0.999, Fresh2: 0.001, First: 1 / 0.271, Root: 18.26, Epsilon: 1e-8}
	// updates are all of them with numbers of which none leaves out a term; v is never
	// negative.
	updates = []struct {
		name  string
		bytes int64 // moved, an element
		run   func(l *level, p, g, m, v []float32)
	}{
		{"sgd", 12, func(l *level, p, g, m, v []float32) { l.sgd(SGD{0.3, 0.01, 0.1}, p, g) }},
		{"momentum", 20, func(l *level, p, g, m, v []float32) {
			l.momentum(Momentum{Factor: 0.3, Decay: 0.01, Momentum: 0.9, Fresh: 0.8, Rate: 0.1}, p, g, m)
		}},
		{"nesterov", 20, func(l *level, p, g, m, v []float32) {
			l.momentum(Momentum{Factor: 0.3, Decay: 0.01, Momentum: 0.9, Fresh: 1, Rate: 0.1, Nesterov: true}, p, g, m)
		}},
		{"adam", 28, func(l *level, p, g, m, v []float32) { l.adam(Adam{0.3, 0.01, 0.999, 0.1, moments}, p, g, m, v) }},
		{"direction", 28, func(l *level, p, g, m, v []float32) { l.direction(Direction{0.3, 0.01, moments}, p, g, m, v) }},
		{"adaptive", 20, func(l *level, p, g, m, v []float32) {
			l.adaptive(Adaptive{0.3, 0.01, 0.99, 0.01, 1e-8, 0.1}, p, g, v)
		}},
	}
)

// numbers are of many sizes, zeros and subnormal ones among them.
func numbers(r *rand.Rand, n int) []float32 {
	x := make([]float32, n+r.IntN(8))[:n]
	for i := range x {
		switch x[i] = float32(r.NormFloat64()); r.IntN(8) {
		case 0:
			x[i] = 0
		case 1:
			x[i] *= 1e-20
		case 2:
			x[i] *= 1e-41
		case 3:
			x[i] *= 1e15
		}
	}
	return x
}

func TestLevelsAgree(t *testing.T) {
	for _, l := range levels[1:] {
		for _, u := range updates {
			r := rand.New(rand.NewPCG(1, 2))
			for n := range 300 {
				var got, want [4][]float32
				for i := range got {
					got[i] = numbers(r, n)
					if i == 3 {
						for k, x := range got[i] {
							got[i][k] = float32(math.Abs(float64(x)))
						}
					}
					want[i] = append([]float32(nil), got[i]...)
				}
				u.run(&portable, want[0], want[1], want[2], want[3])
				u.run(l, got[0], got[1], got[2], got[3])
				for i, name := range []string{"p", "g", "m", "v"} {
					for k := range got[i] {
						if math.Float32bits(got[i][k]) != math.Float32bits(want[i][k]) {
							t.Fatalf("%s %s of %d: %s[%d] = %v, want %v", l.name, u.name, n, name, k, got[i][k], want[i][k])
						}
					}
				}
			}
		}
	}
}

// What the methods compute is checked against torch by worker/optimizer; here, that they
// reach the whole of their slices and agree with a plain formula in float64.
func TestUpdatesFollowTheirFormulas(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	const n = 100
	p, g, m, v := make([]float32, n), make([]float32, n), make([]float32, n), make([]float32, n)
	for i := range p {
		p[i], g[i], m[i], v[i] = r.Float32()-0.5, r.Float32()-0.5, r.Float32()-0.5, r.Float32()
	}
	near := func(name string, i int, got float32, want float64) {
		t.Helper()
		if !approx.Close(float64(got), want, 1e-5) {
			t.Fatalf("%s[%d] = %v, want %v", name, i, got, want)
		}
	}
	copies := func() (a, b, c, d []float32) {
		again := func(x []float32) []float32 { return append([]float32(nil), x...) }
		return again(p), again(g), again(m), again(v)
	}
	const factor, decay, rate = 0.25, 0.5, 0.125
	a, b, _, _ := copies()
	SGD{factor, decay, rate}.Update(a, b)
	for i := range a {
		near("sgd", i, a[i], float64(p[i])-rate*(factor*float64(g[i])+decay*float64(p[i])))
	}
	for _, nesterov := range []bool{false, true} {
		a, b, c, _ := copies()
		Momentum{factor, decay, 0.9, 0.75, rate, nesterov}.Update(a, b, c)
		for i := range a {
			own := factor*float64(g[i]) + decay*float64(p[i])
			buf := 0.9*float64(m[i]) + 0.75*own
			near("momentum m", i, c[i], buf)
			if nesterov {
				buf = own + 0.9*buf
			}
			near("momentum", i, a[i], float64(p[i])-rate*buf)
		}
	}
	mo := Moments{0.9, 0.1, 0.8, 0.2, 2, 1.5, 0.01}
	a, b, c, d := copies()
	Adam{factor, decay, 0.9, rate, mo}.Update(a, b, c, d)
	for i := range a {
		own := factor*float64(g[i]) + decay*float64(p[i])
		first, second := 0.9*float64(m[i])+0.1*own, 0.8*float64(v[i])+0.2*own*own
		near("adam m", i, c[i], first)
		near("adam v", i, d[i], second)
		near("adam", i, a[i], 0.9*float64(p[i])-rate*2*first/(1.5*math.Sqrt(second)+0.01))
	}
	a, b, c, d = copies()
	var ofP, ofG Squares
	Direction{factor, decay, mo}.Update(a, b, c, d, &ofP, &ofG)
	var sumP, sumG float64
	for i := range a {
		own := factor * float64(g[i])
		first, second := 0.9*float64(m[i])+0.1*own, 0.8*float64(v[i])+0.2*own*own
		near("direction m", i, c[i], first)
		near("direction v", i, d[i], second)
		near("direction", i, b[i], 2*first/(1.5*math.Sqrt(second)+0.01)+decay*float64(p[i]))
		sumP += float64(a[i]) * float64(a[i])
		sumG += float64(b[i]) * float64(b[i])
	}
	near("squares of p", 0, float32(ofP.Sum()), sumP)
	near("squares of g", 0, float32(ofG.Sum()), sumG)
	a, b, _, d = copies()
	Adaptive{factor, decay, 0.8, 0.2, 0.01, rate}.Update(a, b, d)
	for i := range a {
		own := factor*float64(g[i]) + decay*float64(p[i])
		second := 0.8*float64(v[i]) + 0.2*own*own
		near("adaptive v", i, d[i], second)
		near("adaptive", i, a[i], float64(p[i])-rate*own/(math.Sqrt(second)+0.01))
	}
}

func TestSquares(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for n := range 300 {
		x := numbers(r, n)
		var want [lanes]float64
		portable.squares(x, &want)
		for _, l := range levels[1:] {
			var got [lanes]float64
			l.squares(x, &got)
			if got != want {
				t.Fatalf("%s: the squares of %d numbers are %v, want %v", l.name, n, got, want)
			}
		}
	}
	var s Squares
	s.Add([]float32{3})
	s.Add([]float32{0, 4})
	if s.Sum() != 25 || s.Norm() != 5 {
		t.Errorf("3² + 4² = %v with the root %v", s.Sum(), s.Norm())
	}
	// A sum whose float32 squares would be infinite.
	s = Squares{}
	s.Add([]float32{3e30, 4e30})
	if got := s.Norm(); !approx.Equal(got, 5e30, 1e24) {
		t.Errorf("the norm of 3e30, 4e30 is %v", got)
	}
}

func TestSlicesMustBeAsLong(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	SGD{}.Update(make([]float32, 3), make([]float32, 2))
}

func TestUpdatesAllocateNothing(t *testing.T) {
	p, g, m, v := make([]float32, 100), make([]float32, 100), make([]float32, 100), make([]float32, 100)
	var ofP, ofG Squares
	if n := testing.AllocsPerRun(10, func() {
		SGD{}.Update(p, g)
		Momentum{}.Update(p, g, m)
		Adam{}.Update(p, g, m, v)
		Direction{}.Update(p, g, m, v, &ofP, &ofG)
		Adaptive{}.Update(p, g, v)
	}); n > 0 {
		t.Errorf("the updates allocate %v times", n)
	}
}
