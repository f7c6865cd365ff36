package conv

import (
	"time"

	"github.com/gorun-ml/gorun/internal/ml/packed"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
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
		most   = 64 * 64 // maximum pixels per image
	)
	return s.H*s.W <= most && l.kind != portable && s.KH == 3 && s.KW == 3 && s.Stride == [2]int{1, 1} && s.Dilation == [2]int{1, 1} && s.Groups == 1 &&
		s.In >= fewest && s.Out >= fewest && s.In%l.lanes == 0 && s.Out%l.lanes == 0 && s.Padding[0] < 3 && s.Padding[1] < 3
}

// winograd computes the forward convolution with the Winograd algorithm.
func (l *level) winograd(w *Workspace, s Shape, x, filter, bias []float32, relu bool, out []float32) {
	s.fit(x, filter, out)
	s.fitBias(bias)
	if !w.made {
		l.transformFilter(w, s, filter, s.In, filterTransform.forward)
	}
	q := l.cut(w, s.Batch, images{x, s.In, area{s.H, s.W}}, images{out, s.Out, area{s.OutH(), s.OutW()}}, s.Padding)
	q.bias, q.relu = bias, relu
	q.convolve()
}

// winogradX computes the input gradient with the Winograd algorithm. It convolves the output gradient with the
// filter rotated by 180°.
func (l *level) winogradX(w *Workspace, s Shape, g, filter, dx []float32) {
	s.fit(dx, filter, g)
	l.transformFilter(w, s, filter, s.Out, filterTransform.rotated)
	padding := [2]int{s.KH - 1 - s.Padding[0], s.KW - 1 - s.Padding[1]}
	q := l.cut(w, s.Batch, images{g, s.Out, area{s.OutH(), s.OutW()}}, images{dx, s.In, area{s.H, s.W}}, padding)
	q.convolve()
}

// winogradFilter computes the filter gradient with the Winograd algorithm. It adds up the chunks in order.
func (l *level) winogradFilter(w *Workspace, s Shape, x, g, df []float32) {
	s.fit(x, df, g)
	grow(&w.filter, matrices*s.In*s.Out)
	q := l.cut(w, s.Batch, images{x, s.In, area{s.H, s.W}}, images{g, s.Out, area{s.OutH(), s.OutW()}}, s.Padding)
	q.use(w)
	for chunk := range q.chunks() {
		q.seek(chunk)
		parallel.For(q.n, transposing(len(q.input)+len(q.sums)), q, func(q squares, t *parallel.Thread, lo, hi int) {
			q.transformInput(t, lo, hi)
			q.transformGradient(t, lo, hi)
		})
		parallel.For(matrices, q.productTime(), q, squares.multiplyGradient)
	}
	l.transformFilter(w, s, df, s.In, filterTransform.gradient)
}

// convolve runs the Winograd convolution for the whole batch. It reads the input q.from and the transformed filter,
// and writes the result q.to.
func (q *squares) convolve() {
	n := q.chunks()
	parallel.For(n, outerWork(n, time.Duration(n)*q.productTime()), *q, squares.convolveChunks)
}

// convolveChunks computes the result for the chunks [lo, hi).
func (q squares) convolveChunks(t *parallel.Thread, lo, hi int) {
	q.use(parallel.Scratch(t, q.w))
	for chunk := lo; chunk < hi; chunk++ {
		q.seek(chunk)
		parallel.For(q.n, transposing(len(q.input)), q, squares.transformInput)
		parallel.For(matrices, q.productTime(), q, squares.multiply)
		parallel.For(q.n, transposing(len(q.sums)), q, squares.transformResult)
	}
}

// productTime estimates the time of the Winograd algorithm's 16 matrix multiplications for one chunk.
func (q *squares) productTime() time.Duration {
	return parallel.Products(matrices * q.high * q.from.channels * q.to.channels)
}

// multiply runs the range [lo, hi) of the Winograd algorithm's 16 matrix multiplications. Each multiplies a matrix
// of the transformed input by the corresponding matrix of the transformed filter, and stores the product in q.sums.
func (q squares) multiply(t *parallel.Thread, lo, hi int) {
	depth, channels := q.from.channels, q.to.channels
	for i := lo; i < hi; i++ {
		p := gemm.Product{
			M: q.n * q.across, N: channels, K: depth, Alpha: 1,
			A: q.input[i*q.matrix(depth):], LDA: depth, B: q.filter[i*depth*channels:],
			C: q.sums[i*q.matrix(channels):], LDC: channels,
		}
		if i == side+1 { // this matrix contributes exactly once to each of the four output pixels
			p.Bias = q.bias
		}
		packed.Multiply(&parallel.Scratch(t, q.w).product, p)
	}
}

// multiplyGradient adds the current chunk's contribution to the Winograd-transformed filter gradient in q.filter.
// That gradient consists of 16 matrices, and [lo, hi) is a range of them.
func (q squares) multiplyGradient(t *parallel.Thread, lo, hi int) {
	in, out := q.from.channels, q.to.channels
	for i := lo; i < hi; i++ {
		p := gemm.Product{
			M: in, N: out, K: q.n * q.across, TransA: true, Alpha: 1,
			A: q.input[i*q.matrix(in):], LDA: in, B: q.sums[i*q.matrix(out):], LDB: out,
			C: q.filter[i*in*out:], LDC: out,
		}
		if q.first > 0 {
			p.Beta = 1
		}
		gemm.Multiply(&parallel.Scratch(t, q.w).product, p)
	}
}

// A filterTransform converts between a 3×3 filter and its Winograd transform, which consists of 16 matrices and is
// stored in the workspace.
type filterTransform struct {
	l       *level
	w       *Workspace
	in, out int
	filter  []float32
}

// winogradPlaces is the number of positions in a 3×3 filter.
const winogradPlaces = 9

// transformFilter converts a filter to or from its Winograd transform in w.filter, on several threads. loop is the
// filterTransform method to run. It is called for ranges of the given number of channels, in units of one SIMD
// vector of channels.
func (l *level) transformFilter(w *Workspace, s Shape, filter []float32, channels int, loop func(filterTransform, *parallel.Thread, int, int)) {
	size := len(grow(&w.filter, matrices*s.In*s.Out))
	parallel.For(channels/l.lanes, transposing(size), filterTransform{l, w, s.In, s.Out, filter}, loop)
}

// forward computes the filter's Winograd transform for the forward pass: 16 packed matrices of input channels ×
// output channels. [lo, hi) is a range of input channels, in units of one SIMD vector.
func (f filterTransform) forward(t *parallel.Thread, lo, hi int) {
	lanes, matrix := f.l.lanes, f.in*f.out
	turned := grow(&parallel.Scratch(t, f.w).source, lanes*winogradPlaces*f.out)
	s := sandwich{fromRow: 4 * 3 * f.out, fromCol: 4 * f.out, toRow: 4 * side * matrix, toCol: 4 * matrix}
	for first := lo * lanes; first < hi*lanes; first += lanes {
		f.l.transpose(turned, f.out, f.filter[first*winogradPlaces:], f.in*winogradPlaces, f.out, lanes*winogradPlaces)
		for c := range lanes {
			f.row(&s, turned[c*winogradPlaces*f.out:], packed.Layout{K: f.in, N: f.out}, first+c)
		}
	}
}

// rotated computes the Winograd transform of the filter rotated by 180°, which maps the output gradient to the
// input gradient. The transform is 16 packed matrices of output channels × input channels. [lo, hi) is a range of
// output channels, in units of one SIMD vector.
func (f filterTransform) rotated(t *parallel.Thread, lo, hi int) {
	lanes, matrix := f.l.lanes, f.in*f.out
	turned := grow(&parallel.Scratch(t, f.w).source, winogradPlaces*f.in)
	s := sandwich{fromRow: -4 * 3 * f.in, fromCol: -4 * f.in, toRow: 4 * side * matrix, toCol: 4 * matrix}
	for c := lo * lanes; c < hi*lanes; c++ {
		f.l.transpose(turned, f.in, f.filter[c*f.in*winogradPlaces:], winogradPlaces, f.in, winogradPlaces)
		f.row(&s, turned[(winogradPlaces-1)*f.in:], packed.Layout{K: f.out, N: f.in}, c)
	}
}

// row computes row k of each of the 16 packed matrices. from has one weight per column, for the filter's first
// position. s has the strides.
func (f *filterTransform) row(s *sandwich, from []float32, matrix packed.Layout, k int) {
	for j := 0; j < matrix.N; j += packed.Width {
		to := matrix.Row(f.w.filter, k, j)
		s.from, s.to, s.vectors = &from[j], &to[0], len(to)/f.l.lanes
		f.l.filterMatrix(s)
	}
}

// gradient converts the 16 matrices of the Winograd-transformed filter gradient back to the gradient of the 3×3
// filter. [lo, hi) is a range of input channels, in units of one SIMD vector.
func (f filterTransform) gradient(t *parallel.Thread, lo, hi int) {
	lanes, matrix := f.l.lanes, f.in*f.out
	turned := grow(&parallel.Scratch(t, f.w).source, lanes*winogradPlaces*f.out)
	s := sandwich{fromRow: 4 * side * matrix, fromCol: 4 * matrix, toRow: 4 * 3 * f.out, toCol: 4 * f.out, vectors: f.out / lanes}
	for first := lo * lanes; first < hi*lanes; first += lanes {
		for c := range lanes {
			s.from, s.to = &f.w.filter[(first+c)*f.out], &turned[c*winogradPlaces*f.out]
			f.l.gather(&s)
		}
		f.l.transpose(f.filter[first*winogradPlaces:], f.in*winogradPlaces, turned, f.out, lanes*winogradPlaces, f.out)
	}
}
