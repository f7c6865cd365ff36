package conv

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// visit calls f for every product of s: with where the input, the filter and the result have
// its numbers.
func visit(s Shape, f func(x, filter, out int)) {
	in, out := s.In/s.Groups, s.Out/s.Groups
	for n := range s.Batch {
		for o := range s.Out {
			for y := range s.OutH() {
				for x := range s.OutW() {
					for c := range in {
						for i := range s.KH {
							for j := range s.KW {
								sy, sx := y*s.Stride[0]+i*s.Dilation[0]-s.Padding[0], x*s.Stride[1]+j*s.Dilation[1]-s.Padding[1]
								if sy < 0 || sy >= s.H || sx < 0 || sx >= s.W {
									continue
								}
								channel := o/out*in + c
								f(((n*s.In+channel)*s.H+sy)*s.W+sx, ((o*in+c)*s.KH+i)*s.KW+j, ((n*s.Out+o)*s.OutH()+y)*s.OutW()+x)
							}
						}
					}
				}
			}
		}
	}
}

func random(r *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return x
}

// randomShape has few numbers, and any attributes.
func randomShape(r *rand.Rand) Shape {
	for {
		groups := []int{1, 1, 1, 2, 3}[r.IntN(5)]
		s := Shape{
			Batch: 1 + r.IntN(3), In: groups * (1 + r.IntN(5)), Out: groups * (1 + r.IntN(20)),
			H: 1 + r.IntN(12), W: 1 + r.IntN(20), KH: 1 + r.IntN(4), KW: 1 + r.IntN(4), Groups: groups,
			Stride: [2]int{1 + r.IntN(3), 1 + r.IntN(3)}, Padding: [2]int{r.IntN(4), r.IntN(4)}, Dilation: [2]int{1 + r.IntN(2), 1 + r.IntN(2)},
		}
		if r.IntN(3) == 0 {
			s.Batch = 1 + r.IntN(35)
			s.H, s.W = 1+r.IntN(5), 1+r.IntN(5)
		}
		if r.IntN(2) == 0 {
			s.Stride = [2]int{1, 1}
		}
		if s.Check() == nil {
			return s
		}
	}
}

// check compares all three, on all levels and in all forms, with sums of visit in float64,
// between guards.
func check(t *testing.T, w *Workspace, s Shape, r *rand.Rand) {
	t.Helper()
	x, filter, bias, g := random(r, s.input()), random(r, s.filter()), random(r, s.Out), random(r, s.result())
	relu := r.IntN(2) == 0
	if r.IntN(3) == 0 {
		bias = nil
	}
	out, dx, df := make([]float64, len(g)), make([]float64, len(x)), make([]float64, len(filter))
	visit(s, func(xi, fi, oi int) {
		out[oi] += float64(x[xi]) * float64(filter[fi])
		dx[xi] += float64(g[oi]) * float64(filter[fi])
		df[fi] += float64(g[oi]) * float64(x[xi])
	})
	for i := range out {
		if bias != nil {
			out[i] += float64(bias[i/(s.OutH()*s.OutW())%s.Out])
		}
		if relu {
			out[i] = max(out[i], 0)
		}
	}
	compare := func(name string, want []float64, products int, compute func(to []float32)) {
		t.Helper()
		const guard = 64
		memory := make([]float32, guard+len(want)+guard)
		for i := range memory {
			memory[i] = 12345
		}
		got := memory[guard:][:len(want)]
		for i := range got {
			got[i] = float32(math.NaN())
		}
		compute(got)
		bound := 1e-5 * (1 + math.Sqrt(float64(products)))
		for i, v := range got {
			if !approx.Equal(float64(v), want[i], bound) {
				t.Fatalf("%+v: %s: number %d of %d is %g, want %g", s, name, i, len(got), v, want[i])
			}
		}
		for i, v := range memory {
			if (i < guard || i >= guard+len(want)) && v != 12345 {
				t.Fatalf("%+v: %s: wrote %g at %d, outside of it", s, name, v, i-guard)
			}
		}
	}
	for _, l := range levels {
		for _, f := range []form{byPixels, byImages} {
			name := fmt.Sprintf(" (%s, form %d)", l.name, f)
			compare("the result"+name, out, s.In*s.KH*s.KW, func(to []float32) { s.forward(l, f, w, x, filter, bias, relu, to) })
			compare("the gradient of the input"+name, dx, s.Out*s.KH*s.KW, func(to []float32) { s.gradientX(l, f, w, g, filter, to) })
		}
		if l.suits(s) {
			name := " (Winograd, " + l.name + ")"
			compare("the result"+name, out, s.In*s.KH*s.KW, func(to []float32) { l.winograd(w, s, x, filter, bias, relu, to) })
			compare("the gradient of the input"+name, dx, s.Out*s.KH*s.KW, func(to []float32) { l.winogradX(w, s, g, filter, to) })
			compare("the gradient of the filter"+name, df, s.Batch*s.H*s.W, func(to []float32) { l.winogradFilter(w, s, x, g, to) })
		}
		compare("the gradient of the filter, "+l.name, df, s.Batch*s.H*s.W, func(to []float32) { s.gradientFilter(l, w, x, g, to) })
	}
}

func TestRandomShapes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var w Workspace
	for range 40 {
		check(t, &w, randomShape(r), r)
	}
}

func simple(batch, in, out, size, k, stride, padding int) Shape {
	return Shape{
		Batch: batch, In: in, Out: out, H: size, W: size, KH: k, KW: k, Groups: 1,
		Stride: [2]int{stride, stride}, Padding: [2]int{padding, padding}, Dilation: [2]int{1, 1},
	}
}

// TestKnownShapes has those of models, with fewer images and channels, and what takes more
// than one table, strip or block of pixels.
func TestKnownShapes(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var w Workspace
	for _, s := range []Shape{
		simple(1, 1, 20, 28, 5, 1, 0),
		simple(17, 3, 5, 12, 5, 1, 0),
		simple(1, 3, 16, 32, 3, 1, 1),
		simple(1, 70, 9, 8, 3, 1, 1),
		simple(18, 10, 9, 4, 3, 1, 1),
		simple(2, 5, 70, 8, 3, 2, 1),
		simple(16, 3, 7, 8, 1, 2, 0),
		simple(3, 20, 30, 7, 1, 1, 0),
		simple(1, 3, 3, 25, 7, 2, 3),
	} {
		check(t, &w, s, r)
		depthwise := s
		depthwise.Batch, depthwise.In, depthwise.Out, depthwise.Groups = 2, 3, 6, 3
		check(t, &w, depthwise, r)
	}
}

// TestSlabs has copies of the source that hold a few rows only.
func TestSlabs(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for _, s := range []Shape{
		simple(1, 3, 5, 40, 3, 1, 1),
		simple(2, 3, 5, 40, 3, 2, 1),
		{Batch: 17, In: 3, Out: 2, H: 13, W: 15, KH: 3, KW: 2, Groups: 1, Stride: [2]int{2, 1}, Padding: [2]int{1, 0}, Dilation: [2]int{1, 2}},
	} {
		check(t, &Workspace{sourceBytes: 10000}, s, r)
	}
}

func FuzzConv(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 7))
		var w Workspace
		check(t, &w, randomShape(r), r)
	})
}

func eachLevel(t *testing.T, f func(t *testing.T, l *level)) {
	for _, l := range levels {
		t.Run(l.name, func(t *testing.T) { f(t, l) })
	}
}

func TestTranspose(t *testing.T) {
	eachLevel(t, func(t *testing.T, l *level) {
		r := rand.New(rand.NewPCG(8, 9))
		for rows := 1; rows < 36; rows++ {
			for cols := 1; cols < 36; cols++ {
				fromStep, toStep := cols+r.IntN(3), rows+r.IntN(3)
				from, to := random(r, (rows-1)*fromStep+cols), make([]float32, (cols-1)*toStep+rows)
				l.transpose(to, toStep, from, fromStep, rows, cols)
				for i, v := range to {
					want := float32(0)
					if i%toStep < rows {
						want = from[i%toStep*fromStep+i/toStep]
					}
					if v != want {
						t.Fatalf("%d × %d: number %d is %g, want %g", rows, cols, i, v, want)
					}
				}
			}
		}
	})
}

func TestAllocatesNothing(t *testing.T) {
	for _, s := range []Shape{simple(16, 3, 7, 8, 3, 2, 1), simple(1, 3, 7, 40, 3, 1, 1), simple(1, 3, 7, 40, 3, 2, 1)} {
		x, filter, g := make([]float32, s.input()), make([]float32, s.filter()), make([]float32, s.result())
		var w Workspace
		all := func() {
			Forward(&w, s, x, filter, nil, true, g)
			GradientX(&w, s, g, filter, x)
			GradientFilter(&w, s, x, g, filter)
		}
		all()
		if n := testing.AllocsPerRun(10, all); n > 0 {
			t.Errorf("%+v: allocates %g times", s, n)
		}
	}
}

func TestRefuses(t *testing.T) {
	fine := simple(1, 4, 4, 5, 3, 1, 1)
	for name, spoil := range map[string]func(*Shape){
		"a filter larger than the image":     func(s *Shape) { s.KH = 8 },
		"a stride of 0":                      func(s *Shape) { s.Stride[1] = 0 },
		"negative padding":                   func(s *Shape) { s.Padding[0] = -1 },
		"groups that don't divide":           func(s *Shape) { s.Groups = 3 },
		"more images than there is room for": func(s *Shape) { s.Batch = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("was not refused")
				}
			}()
			s := fine
			spoil(&s)
			var w Workspace
			Forward(&w, s, make([]float32, fine.input()), make([]float32, fine.filter()), nil, false, make([]float32, fine.result()))
		})
	}
}

func BenchmarkForward(b *testing.B) {
	for _, s := range []Shape{simple(64, 1, 20, 28, 5, 1, 0), simple(64, 20, 50, 12, 5, 1, 0), simple(16, 64, 64, 32, 3, 1, 1), simple(64, 256, 256, 8, 3, 1, 1)} {
		x, filter, out := make([]float32, s.input()), make([]float32, s.filter()), make([]float32, s.result())
		b.Run(fmt.Sprintf("%d_to_%d_%dx%d_by_%d", s.In, s.Out, s.H, s.W, s.KH), func(b *testing.B) {
			var w Workspace
			for b.Loop() {
				Forward(&w, s, x, filter, nil, false, out)
			}
			b.ReportMetric(2*float64(s.result())*float64(s.In*s.KH*s.KW)*float64(b.N)/b.Elapsed().Seconds()/1e9, "GFLOPS")
		})
	}
}

func TestWinograd(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var w Workspace
	for _, s := range []Shape{
		simple(2, 32, 32, 8, 3, 1, 1),
		simple(1, 32, 48, 2, 3, 1, 2),
		simple(70, 48, 32, 3, 3, 1, 1), // more than is done at once, of odd size
		simple(3, 32, 64, 7, 3, 1, 0),
		simple(3, 32, 32, 27, 3, 1, 1), // a chunk ends within an image
		{Batch: 5, In: 64, Out: 32, H: 5, W: 18, KH: 3, KW: 3, Groups: 1, Stride: [2]int{1, 1}, Dilation: [2]int{1, 1}, Padding: [2]int{1, 2}},
	} {
		if fastest.kind != portable && !fastest.suits(s) {
			t.Errorf("%+v isn't done so", s)
		}
		check(t, &w, s, r)
	}
	if fastest.suits(simple(1, 32, 32, 65, 3, 1, 1)) {
		t.Error("so are large images, which takes more memory and no less time")
	}
}
