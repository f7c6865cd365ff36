//go:build gpu && linux && amd64

package cuda

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// What updates are tried with.
var (
	someMoments  = optim.Moments{Beta1: 0.9, Fresh1: 0.1, Beta2: 0.999, Fresh2: 0.001, First: 1.3, Root: 2.1, Epsilon: 1e-8}
	someSGD      = optim.SGD{Factor: 0.3, Decay: 0.01, Rate: 0.1}
	someMomentum = optim.Momentum{Factor: 0.3, Decay: 0.01, Momentum: 0.9, Fresh: 0.7, Rate: 0.1}
	someNesterov = optim.Momentum{Factor: 0.3, Decay: 0.01, Momentum: 0.9, Fresh: 0.7, Rate: 0.1, Nesterov: true}
	someAdam     = optim.Adam{Factor: 0.3, Decay: 0.01, Keep: 0.99, Rate: 0.1, Moments: someMoments}
	someAdaptive = optim.Adaptive{Factor: 0.3, Decay: 0.01, Beta: 0.9, Fresh: 0.1, Epsilon: 1e-8, Rate: 0.1}
)

// Updates have the bits of package optim: those of all parameters, and those of some rows of a
// table, which leave the others alone.
func TestUpdates(t *testing.T) {
	b := start(t)
	const width, rows = 13, 770
	const n = width * rows
	var some []float32
	for _, row := range b.Perm(rows)[:300] {
		some = append(append(some, float32(row)), b.normals(width)...)
	}
	s, host := b.stream, new(optim.Processor)
	for _, c := range []struct {
		name   string
		host   func(p []float32, g optim.Gradient, m, v []float32)
		device func(p Pointer, g Gradient, m, v Pointer) error
	}{
		{
			"sgd", func(p []float32, g optim.Gradient, m, v []float32) { host.SGD(someSGD, p, g) },
			func(p Pointer, g Gradient, m, v Pointer) error { return SGD(s, someSGD, p, g) },
		},
		{
			"momentum", func(p []float32, g optim.Gradient, m, v []float32) { host.Momentum(someMomentum, p, g, m) },
			func(p Pointer, g Gradient, m, v Pointer) error { return Momentum(s, someMomentum, p, g, m) },
		},
		{
			"nesterov", func(p []float32, g optim.Gradient, m, v []float32) { host.Momentum(someNesterov, p, g, m) },
			func(p Pointer, g Gradient, m, v Pointer) error { return Momentum(s, someNesterov, p, g, m) },
		},
		{
			"adam", func(p []float32, g optim.Gradient, m, v []float32) { host.Adam(someAdam, p, g, m, v) },
			func(p Pointer, g Gradient, m, v Pointer) error { return Adam(s, someAdam, p, g, m, v) },
		},
		{
			"adaptive", func(p []float32, g optim.Gradient, m, v []float32) { host.Adaptive(someAdaptive, p, g, v) },
			func(p Pointer, g Gradient, m, v Pointer) error { return Adaptive(s, someAdaptive, p, g, v) },
		},
	} {
		for _, g := range []optim.Gradient{{Data: b.normals(n)}, {Data: some, Width: width}, {Width: width}} {
			p, m, v := b.normals(n), b.normals(n), b.normals(n)
			for i := range v {
				v[i] *= v[i]
			}
			pp, pm, pv := b.put(p), b.put(m), b.put(v)
			b.must(c.device(pp, Gradient{At: b.put(g.Data), N: len(g.Data) / (1 + g.Width) * max(1, g.Width), Width: g.Width}, pm, pv))
			c.host(p, g, m, v)
			for i, want := range [][]float32{p, m, v} {
				if got := b.get([]Pointer{pp, pm, pv}[i], n); !slices.Equal(got, want) {
					t.Errorf("%s with a gradient of %d numbers: the %s differ", c.name, len(g.Data), []string{"parameters", "first moments", "second moments"}[i])
				}
			}
		}
	}
}

// Updates that hang from norms are those of package optim, up to rounding.
func TestUpdatesByNorms(t *testing.T) {
	b := start(t)
	const n = 10_007
	direction := optim.Direction{Factor: 0.3, Decay: 0.01, Moments: someMoments}
	for _, c := range []struct {
		name   string
		host   func(p, g, m, v []float32)
		device func(p, g, m, v Pointer) error
	}{
		{"lamb", func(p, g, m, v []float32) {
			var ofP, ofG optim.Squares
			direction.Update(p, g, m, v, &ofP, &ofG)
			optim.SGD{Factor: 1, Rate: float32(0.1 * ofP.Norm() / ofG.Norm())}.Update(p, g)
		}, func(p, g, m, v Pointer) error { return LAMB(b.stream, direction, 0.1, p, g, m, v, n) }},
		{"lars", func(p, g, m, v []float32) {
			var ofP, ofG optim.Squares
			ofP.Add(p)
			ofG.Add(g)
			u := someMomentum
			u.Fresh *= float32(0.02 * ofP.Norm() / (float64(u.Factor)*ofG.Norm() + float64(u.Decay)*ofP.Norm()))
			u.Update(p, g, m)
		}, func(p, g, m, v Pointer) error { return LARS(b.stream, someMomentum, 0.02, p, g, m, n) }},
	} {
		p, g, m, v := b.normals(n), b.normals(n), b.normals(n), b.normals(n)
		for i := range v {
			v[i] *= v[i]
		}
		pp, pg, pm, pv := b.put(p), b.put(g), b.put(m), b.put(v)
		b.must(c.device(pp, pg, pm, pv))
		c.host(p, g, m, v)
		for i, want := range [][]float32{p, g, m, v} {
			got := b.get([]Pointer{pp, pg, pm, pv}[i], n)
			name := c.name + "'s " + []string{"parameters", "gradients", "first moments", "second moments"}[i]
			b.near(name, got, doubles(want), 1e-6)
		}
	}
}

func TestAddSquares(t *testing.T) {
	b := start(t)
	sum := b.room(2)
	b.must(b.stream.Fill(sum, 0, 2))
	var want float64
	for _, n := range []int{1, 3_000_000, 0, 700} {
		x := b.normals(n)
		for _, v := range x {
			want += float64(v) * float64(v)
		}
		b.must(AddSquares(b.stream, sum, b.put(x), n))
	}
	total := func() float64 {
		bits := b.get(sum, 2)
		return math.Float64frombits(uint64(math.Float32bits(bits[1]))<<32 | uint64(math.Float32bits(bits[0])))
	}
	if got := total(); !approx.Equal(got, want, 1e-12*want) {
		t.Errorf("the sum of squares is %v, want %v", got, want)
	}
	b.must(AddSquares(b.stream, sum, b.put([]float32{1, float32(math.Inf(-1))}), 2))
	if got := total(); !math.IsInf(got, 1) {
		t.Errorf("with an infinite number it is %v", got)
	}
}
