package conv

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/gemm"
)

// The Winograd algorithm applies a 3×3 filter to a 4×4 square of the input and produces 2×2 output pixels, with 16
// multiplications instead of 36 (F(2×2, 3×3) in Lavin and Gray, Fast Algorithms for Convolutional Neural Networks,
// 2016):
//
//	result = Aᵀ·[(G·filter·Gᵀ) ⊙ (Bᵀ·input·B)]·A
//
// The term in brackets is summed over the channels. That turns it into 16 matrix multiplications, each (squares ×
// channels) by (channels × channels). The gradients apply the same steps in reverse. A vector holds channels, so
// images are transposed on input and on output.

// side is the width in pixels of the square input tiles that the Winograd algorithm transforms. The algorithm runs
// one matrix multiplication for each of a tile's side × side elements.
const (
	side     = 4
	matrices = side * side
)

// squaresAtOnce is the number of 4×4 input squares that the Winograd algorithm multiplies at a time. It is large
// enough to reuse the transformed filter well, and small enough for the transformed squares to stay in cache.
const squaresAtOnce = 256

// sandwich holds the arguments of the kernels that compute a Winograd transform m·x·mᵀ. They transform many
// channels at once, so each element of x consists of one or more SIMD vectors. The assembly has the constant
// matrices m built in, and depends on the field offsets.
type sandwich struct {
	from, to     *float32
	fromRow      int // this and the following strides are in bytes
	fromCol      int
	toRow, toCol int
	vectors      int
	least        float32 // lower bound for the result
}

// suits reports whether a convolution of shape s should use the Winograd algorithm on l's instruction set.
func (l *level) suits(s Shape) bool {
	const (
		fewest = 32      // minimum number of channels for the transforms to pay off
		most   = 64 * 64 // maximum pixels per image, because all its squares are multiplied together
	)
	return s.H*s.W <= most && l.kind != portable && s.KH == 3 && s.KW == 3 && s.Stride == [2]int{1, 1} && s.Dilation == [2]int{1, 1} && s.Groups == 1 &&
		s.In >= fewest && s.Out >= fewest && s.In%l.lanes == 0 && s.Out%l.lanes == 0 && s.Padding[0] < 3 && s.Padding[1] < 3
}

// winograd computes the forward convolution with the Winograd algorithm.
func (l *level) winograd(w *Workspace, s Shape, x, filter, bias []float32, relu bool, out []float32) {
	s.fit(x, filter, out)
	s.fitBias(bias)
	l.filterFor(w, s, filter)
	l.convolve(w, s.Batch, area{s.H, s.W}, area{s.OutH(), s.OutW()}, s.Padding, s.In, s.Out, x, bias, relu, out)
}

// winogradX computes the input gradient with the Winograd algorithm. It convolves the output gradient with the
// filter rotated by 180°.
func (l *level) winogradX(w *Workspace, s Shape, g, filter, dx []float32) {
	s.fit(dx, filter, g)
	l.filterBack(w, s, filter)
	l.convolve(w, s.Batch, area{s.OutH(), s.OutW()}, area{s.H, s.W}, [2]int{s.KH - 1 - s.Padding[0], s.KW - 1 - s.Padding[1]}, s.Out, s.In, g, nil, false, dx)
}

// squares describes how the Winograd algorithm divides an image into 4×4 input squares, each of which yields 2×2
// result pixels.
type squares struct {
	l        *level
	w        *Workspace
	of       area   // pixels of the result
	count    [2]int // squares down and across
	padding  [2]int
	channels int // of the input
}

func (l *level) cut(w *Workspace, of area, padding [2]int, channels int) squares {
	return squares{l: l, w: w, of: of, count: [2]int{(of.h + 1) / 2, (of.w + 1) / 2}, padding: padding, channels: channels}
}

func (q *squares) each() int { return q.count[0] * q.count[1] }

// images returns how many images the Winograd algorithm processes at a time, for a batch with the given total.
func (q *squares) images(all int) int { return min(all, (squaresAtOnce+q.each()-1)/q.each()) }

// convolve convolves the images in x with the Winograd algorithm, and writes the results to out. depth and channels
// are the numbers of input and output channels. w.filter must hold the transformed filter.
func (l *level) convolve(w *Workspace, images int, from, to area, padding [2]int, depth, channels int, x, bias []float32, relu bool, out []float32) {
	q := l.cut(w, to, padding, depth)
	chunk := q.images(images)
	high := q.each() * chunk
	sums := grow(&w.sums, matrices*high*channels)
	wide := 2 * q.count[1]
	back := sandwich{
		fromRow: 4 * side * high * channels, fromCol: 4 * high * channels,
		toRow: 4 * wide * channels, toCol: 4 * channels, vectors: channels / l.lanes, least: float32(math.Inf(-1)),
	}
	if relu {
		back.least = 0
	}
	for first := 0; first < images; first += chunk {
		n := min(chunk, images-first)
		q.transformInput(x[first*depth*from.h*from.w:], from, n, high)
		for i := range matrices {
			p := gemm.Product{
				M: n * q.each(), N: channels, K: depth, Alpha: 1,
				A: w.input[i*high*depth:], LDA: depth, B: w.filter[i*depth*channels:], LDB: channels, C: sums[i*high*channels:], LDC: channels,
			}
			if i == side+1 { // this matrix contributes exactly once to each of the four output pixels
				p.Bias = bias
			}
			gemm.Multiply(&w.product, p)
		}
		pixels := grow(&w.source, 2*q.count[0]*wide*channels)
		for image := range n {
			for i := range q.each() {
				back.from = &sums[(image*q.each()+i)*channels]
				back.to = &pixels[(i/q.count[1]*2*wide+i%q.count[1]*2)*channels]
				l.result(&back)
			}
			l.toChannelsFirst(out[(first+image)*channels*to.h*to.w:], to, pixels, wide, channels)
		}
	}
}

// transformInput applies the Winograd input transform to n images of x. It writes 16 matrices to the workspace, one
// for each element of a 4×4 input tile. The last argument is the number of rows reserved for each matrix.
func (q *squares) transformInput(x []float32, from area, n, high int) {
	wide, tall := 2*q.count[1]+2, 2*q.count[0]+2
	input, pixels := grow(&q.w.input, matrices*high*q.channels), grow(&q.w.source, tall*wide*q.channels)
	s := sandwich{
		fromRow: 4 * wide * q.channels, fromCol: 4 * q.channels,
		toRow: 4 * side * high * q.channels, toCol: 4 * high * q.channels, vectors: q.channels / q.l.lanes,
	}
	clear(pixels)
	for image := range n {
		q.l.toChannelsLast(pixels[(q.padding[0]*wide+q.padding[1])*q.channels:], wide, x[image*q.channels*from.h*from.w:], from, q.channels)
		for i := range q.each() {
			s.from = &pixels[(i/q.count[1]*2*wide+i%q.count[1]*2)*q.channels]
			s.to = &input[(image*q.each()+i)*q.channels]
			q.l.input(&s)
		}
	}
}

// toChannelsLast converts an image from channels-first to channels-last layout. The argument wide is the
// destination's row stride in pixels. It reads each group of channels sequentially, which suits the hardware
// prefetcher.
func (l *level) toChannelsLast(to []float32, wide int, from []float32, of area, channels int) {
	size := of.h * of.w
	for c := 0; c < channels; c += l.lanes {
		if wide == of.w {
			l.transpose(to[c:], channels, from[c*size:], size, l.lanes, size)
			continue
		}
		for i := range of.h {
			l.transpose(to[i*wide*channels+c:], channels, from[c*size+i*of.w:], size, l.lanes, of.w)
		}
	}
}

// toChannelsFirst is the inverse of toChannelsLast.
func (l *level) toChannelsFirst(to []float32, of area, from []float32, wide, channels int) {
	size := of.h * of.w
	for c := 0; c < channels; c += l.lanes {
		if wide == of.w {
			l.transpose(to[c*size:], size, from[c:], channels, size, l.lanes)
			continue
		}
		for i := range of.h {
			l.transpose(to[c*size+i*of.w:], size, from[i*wide*channels+c:], channels, of.w, l.lanes)
		}
	}
}

// filterFor applies the Winograd transform to the filter for the forward pass. It stores 16 matrices of input
// channels × output channels in w.filter.
func (l *level) filterFor(w *Workspace, s Shape, filter []float32) {
	if w.made {
		return
	}
	places := s.KH * s.KW
	turned, matrix := grow(&w.source, s.In*places*s.Out), s.In*s.Out
	l.transpose(turned, s.Out, filter, s.In*places, s.Out, s.In*places)
	to := grow(&w.filter, matrices*matrix)
	t := sandwich{
		fromRow: 4 * s.KW * s.Out, fromCol: 4 * s.Out,
		toRow: 4 * side * matrix, toCol: 4 * matrix, vectors: s.Out / l.lanes,
	}
	for c := range s.In {
		t.from, t.to = &turned[c*places*s.Out], &to[c*s.Out]
		l.filterMatrix(&t)
	}
}

// filterBack applies the Winograd transform to the filter, rotated by 180°. It stores 16 matrices of output
// channels × input channels in w.filter. They map the output gradient to the input gradient.
func (l *level) filterBack(w *Workspace, s Shape, filter []float32) {
	places := s.KH * s.KW
	turned, matrix := grow(&w.source, places*s.In), s.In*s.Out
	to := grow(&w.filter, matrices*matrix)
	t := sandwich{
		from: &turned[(places-1)*s.In], fromRow: -4 * s.KW * s.In, fromCol: -4 * s.In,
		toRow: 4 * side * matrix, toCol: 4 * matrix, vectors: s.In / l.lanes,
	}
	for c := range s.Out {
		l.transpose(turned, s.In, filter[c*s.In*places:], places, s.In, places)
		t.to = &to[c*s.In]
		l.filterMatrix(&t)
	}
}

// winogradFilter computes the filter gradient with the Winograd algorithm.
func (l *level) winogradFilter(w *Workspace, s Shape, x, g, df []float32) {
	s.fit(x, df, g)
	result, places, matrix := area{s.OutH(), s.OutW()}, s.KH*s.KW, s.In*s.Out
	q := l.cut(w, result, s.Padding, s.In)
	chunk := q.images(s.Batch)
	high, wide := q.each()*chunk, 2*q.count[1]
	given, sums := grow(&w.sums, matrices*high*s.Out), grow(&w.filter, matrices*matrix)
	t := sandwich{
		fromRow: 4 * wide * s.Out, fromCol: 4 * s.Out,
		toRow: 4 * side * high * s.Out, toCol: 4 * high * s.Out, vectors: s.Out / l.lanes,
	}
	for first := 0; first < s.Batch; first += chunk {
		n := min(chunk, s.Batch-first)
		q.transformInput(x[first*s.In*s.H*s.W:], area{s.H, s.W}, n, high)
		pixels := grow(&w.source, 2*q.count[0]*wide*s.Out)
		clear(pixels)
		for image := range n {
			l.toChannelsLast(pixels, wide, g[(first+image)*s.Out*result.h*result.w:], result, s.Out)
			for i := range q.each() {
				t.from = &pixels[(i/q.count[1]*2*wide+i%q.count[1]*2)*s.Out]
				t.to = &given[(image*q.each()+i)*s.Out]
				l.spread(&t)
			}
		}
		for i := range matrices {
			p := gemm.Product{
				M: s.In, N: s.Out, K: n * q.each(), TransA: true, Alpha: 1,
				A: w.input[i*high*s.In:], LDA: s.In, B: given[i*high*s.Out:], LDB: s.Out, C: sums[i*matrix:], LDC: s.Out,
			}
			if first > 0 {
				p.Beta = 1
			}
			gemm.Multiply(&w.product, p)
		}
	}
	turned := grow(&w.source, s.In*places*s.Out)
	back := sandwich{
		fromRow: 4 * side * matrix, fromCol: 4 * matrix,
		toRow: 4 * s.KW * s.Out, toCol: 4 * s.Out, vectors: s.Out / l.lanes,
	}
	for c := range s.In {
		back.from, back.to = &sums[c*s.Out], &turned[c*places*s.Out]
		l.gather(&back)
	}
	l.transpose(df, s.In*places, turned, s.Out, s.In*places, s.Out)
}
