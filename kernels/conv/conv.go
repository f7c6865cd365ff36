// Package conv implements float32 2D convolution: the forward pass, the input gradient and the filter gradient. It
// uses AVX-512 or AVX2 where available, and pure Go elsewhere. In a rank or a gorun command, a large convolution runs
// on several threads (see gorun's --threads flag). The result is the same for any number of threads.
//
// Tensors use PyTorch's NCHW layout. The convolution is direct and never builds an im2col matrix. Part of the input
// is copied, with its padding, into a buffer that fits the cache. Each tile keeps its sums in registers and reads
// that buffer through a table of offsets, one per channel and filter position. A vector in the buffer holds either
// consecutive pixels of a row or, if rows are short, the same pixel of several images.
//
// 3×3 filters with stride 1 and many channels use the Winograd algorithm, which needs less than half as many
// multiplications.
//
// Rounding differs between instruction sets.
package conv

import "fmt"

// A Shape describes a convolution. The input is Batch × In × H × W, the filter is Out × In/Groups × KH × KW, and
// the output is Batch × Out × OutH × OutW.
type Shape struct {
	Batch, In, Out            int
	H, W, KH, KW              int
	Stride, Padding, Dilation [2]int // vertical, horizontal
	Groups                    int
}

// OutH returns the output height.
func (s Shape) OutH() int { return Size(s.H, s.KH, s.Stride[0], s.Padding[0], s.Dilation[0]) }

// OutW returns the output width.
func (s Shape) OutW() int { return Size(s.W, s.KW, s.Stride[1], s.Padding[1], s.Dilation[1]) }

// Size returns the output size along one axis, for an input of the given size and a window of k elements. It
// returns 0 if the window does not fit.
func Size(size, k, stride, padding, dilation int) int {
	room := size + 2*padding - dilation*(k-1) - 1
	if room < 0 {
		return 0
	}
	return room/stride + 1
}

// Check returns an error if s is invalid.
func (s Shape) Check() error {
	for _, d := range []int{s.Batch, s.In, s.Out, s.H, s.W, s.KH, s.KW, s.Stride[0], s.Stride[1], s.Dilation[0], s.Dilation[1], s.Groups} {
		if d < 1 {
			return fmt.Errorf("convolution %+v: sizes, strides, dilations and groups must be 1 or more", s)
		}
	}
	if s.Padding[0] < 0 || s.Padding[1] < 0 {
		return fmt.Errorf("convolution %+v: padding must not be negative", s)
	}
	if s.In%s.Groups != 0 || s.Out%s.Groups != 0 {
		return fmt.Errorf("convolution of %d channels to %d: both must be divisible by the %d groups", s.In, s.Out, s.Groups)
	}
	if s.OutH() < 1 || s.OutW() < 1 {
		return fmt.Errorf("convolution: a filter of %d×%d, dilation %v, doesn't fit %d×%d with padding %v", s.KH, s.KW, s.Dilation, s.H, s.W, s.Padding)
	}
	return nil
}

func (s Shape) input() int  { return s.Batch * s.In * s.H * s.W }
func (s Shape) filter() int { return s.Out * s.In / s.Groups * s.KH * s.KW }
func (s Shape) result() int { return s.Batch * s.Out * s.OutH() * s.OutW() }

// Forward convolves x with filter and writes the result to out. If bias is not nil, it adds one value per output
// channel. If relu is set, it then applies ReLU.
func Forward(w *Workspace, s Shape, x, filter, bias []float32, relu bool, out []float32) {
	if w.Filters != nil {
		w.Filters.forward(w, s, x, filter, bias, relu, out)
		return
	}
	if fastest.suits(s) {
		fastest.winograd(w, s, x, filter, bias, relu, out)
		return
	}
	s.forward(fastest, best, w, x, filter, bias, relu, out)
}

// GradientX computes the input gradient dx from the output gradient g.
func GradientX(w *Workspace, s Shape, g, filter, dx []float32) {
	if fastest.suits(s) {
		fastest.winogradX(w, s, g, filter, dx)
		return
	}
	s.gradientX(fastest, best, w, g, filter, dx)
}

// GradientFilter computes the filter gradient df from the output gradient g.
func GradientFilter(w *Workspace, s Shape, x, g, df []float32) {
	if fastest.suits(s) {
		fastest.winogradFilter(w, s, x, g, df)
		return
	}
	s.gradientFilter(fastest, w, x, g, df)
}

// Accelerated reports whether the package has assembly kernels for this CPU.
func Accelerated() bool { return fastest.kind != portable }

func (s Shape) forward(l *level, f form, w *Workspace, x, filter, bias []float32, relu bool, out []float32) {
	s.fit(x, filter, out)
	s.fitBias(bias)
	p := pass{
		images: s.Batch, groups: s.Groups, rows: s.Out / s.Groups, depth: s.In / s.Groups, places: s.KH * s.KW,
		from: area{s.H, s.W}, to: area{s.OutH(), s.OutW()}, fromStep: s.Stride, toStep: [2]int{1, 1},
		x: x, out: out, bias: bias, relu: relu,
	}
	taps := w.taps[:0]
	for i := range s.KH {
		for j := range s.KW {
			taps = append(taps, tap{i*s.Dilation[0] - s.Padding[0], j*s.Dilation[1] - s.Padding[1], i*s.KW + j})
		}
	}
	w.taps = taps
	w.phases = append(w.phases[:0], phase{taps: [2]int{0, len(taps)}})
	p.flatten(w)
	p.packFilter(l, w, filter, false)
	p.run(l, f, w)
}

func (s Shape) gradientX(l *level, f form, w *Workspace, g, filter, dx []float32) {
	s.fit(dx, filter, g)
	p := pass{
		images: s.Batch, groups: s.Groups, rows: s.In / s.Groups, depth: s.Out / s.Groups, places: s.KH * s.KW,
		from: area{s.OutH(), s.OutW()}, to: area{s.H, s.W}, fromStep: [2]int{1, 1}, toStep: s.Stride,
		x: g, out: dx,
	}
	w.taps, w.phases = w.taps[:0], w.phases[:0]
	// An input pixel receives gradient only from the filter positions that align with it at this stride.
	for y := range s.Stride[0] {
		for x := range s.Stride[1] {
			first := len(w.taps)
			for i := range s.KH {
				for j := range s.KW {
					dy, dx := y+s.Padding[0]-i*s.Dilation[0], x+s.Padding[1]-j*s.Dilation[1]
					if dy%s.Stride[0] == 0 && dx%s.Stride[1] == 0 {
						w.taps = append(w.taps, tap{dy / s.Stride[0], dx / s.Stride[1], i*s.KW + j})
					}
				}
			}
			w.phases = append(w.phases, phase{y: y, x: x, taps: [2]int{first, len(w.taps)}})
		}
	}
	p.flatten(w)
	p.packFilter(l, w, filter, true)
	p.run(l, f, w)
}

func (s Shape) fitBias(bias []float32) {
	if bias != nil && len(bias) < s.Out {
		panic(fmt.Sprintf("conv: the bias has %d elements, want %d", len(bias), s.Out))
	}
}

// fit panics if s is invalid or a slice is too short for it.
func (s Shape) fit(input, filter, result []float32) {
	if err := s.Check(); err != nil {
		panic("conv: " + err.Error())
	}
	for _, has := range []struct {
		name      string
		got, want int
	}{{"input", len(input), s.input()}, {"filter", len(filter), s.filter()}, {"result", len(result), s.result()}} {
		if has.got < has.want {
			panic(fmt.Sprintf("conv: the %s has %d elements, want %d", has.name, has.got, has.want))
		}
	}
}
