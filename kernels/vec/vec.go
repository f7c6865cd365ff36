// Package vec computes on arrays of single precision what a training step does beside its
// products: functions and their gradients, sums, softmax, norms, dropout. It does so on one
// thread, with AVX-512 or AVX2 where the processor has them, and in Go elsewhere.
//
// Functions write as many numbers as dst holds and panic where another array is shorter. An
// array may be dst itself but must not overlap it otherwise. Results differ by rounding
// between instruction sets: exp, log, tanh, sigmoid and erf are within 4 units in the last
// place of the true value, denormals included.
package vec

// The kinds of kernels. They trust their arguments.
type (
	unary    func(dst, x *float32, n int)
	binary   func(dst, x, y *float32, n int)
	scaled   func(dst, x *float32, a float32, n int)
	affine   func(dst, x *float32, scale, shift float32, n int)
	sum      func(x *float32, n int) float32
	sumAbout func(x *float32, about float32, n int) float32
	chosen   func(dst, x, rows *float32, which *int32, count, n int)
)

// level is everything this package computes, in the form that suits one kind of processor.
type level struct {
	name string

	exp, log, tanh, sigmoid, erf, gelu, geluTanh, silu, relu        unary
	add, sub, mul, div, reluGradient, tanhGradient, sigmoidGradient binary
	geluGradient, geluTanhGradient, siluGradient, softmaxGradient   binary
	scale, addScaled                                                scaled
	affine, affineReLU                                              affine
	sum, sumSquares, largest                                        sum
	sumDeviations, sumExp                                           sumAbout
	dots, squaredDistances                                          chosen
	addRows                                                         func(dst, x *float32, rows, n int)
	dot                                                             func(x, y *float32, n int) float32
	softmax                                                         func(dst, x *float32, n int) (most, sum float32)
	expShifted                                                      func(dst, x *float32, shift float32, n int) float32
	normalize                                                       func(dst, x, gain, offset *float32, mean, rate float32, n int)
	normalizeGain                                                   func(dst, x, gain *float32, rate float32, n int)
	normSums                                                        func(x, gain, g *float32, mean, rate float32, n int) (sum, product float32)
	normGradient                                                    func(dst, x, gain, g *float32, mean, rate, a, b float32, n int)
	sumsAbout                                                       func(x, g *float32, mean float32, n int) (sum, product float32)
	combine                                                         func(dst, x, y *float32, a, b, c float32, n int)
	addNormalized                                                   func(dst, x, g *float32, mean, rate float32, n int)
	dropout                                                         func(dst, x *float32, key0, key1 uint32, keep, scale float32, n int)
}

// levels are those that this processor can run, the fastest last.
var levels = supported()

var fastest = levels[len(levels)-1]

// atOnce is the most numbers that a kernel is given. While it runs, nothing else gets its
// processor, of which a rank may have one, and no garbage is collected; and memory that is new
// may take 10 µs a page.
const atOnce = 1 << 18

// pause is where something else can get the processor, if it has been waiting for it: calls of
// assembly are no such place, but the beginning of a function that calls another is.
//
//go:noinline
func pause() { nothing() }

//go:noinline
func nothing() {}

func (f unary) on(dst, x []float32) {
	for x = x[:len(dst)]; len(dst) > atOnce; dst, x = dst[atOnce:], x[atOnce:] {
		f(&dst[0], &x[0], atOnce)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], len(dst))
	}
}

func (f binary) on(dst, x, y []float32) {
	for x, y = x[:len(dst)], y[:len(dst)]; len(dst) > atOnce; dst, x, y = dst[atOnce:], x[atOnce:], y[atOnce:] {
		f(&dst[0], &x[0], &y[0], atOnce)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], &y[0], len(dst))
	}
}

func (f scaled) on(dst, x []float32, a float32) {
	for x = x[:len(dst)]; len(dst) > atOnce; dst, x = dst[atOnce:], x[atOnce:] {
		f(&dst[0], &x[0], a, atOnce)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], a, len(dst))
	}
}

func (f affine) on(dst, x []float32, scale, shift float32) {
	for x = x[:len(dst)]; len(dst) > atOnce; dst, x = dst[atOnce:], x[atOnce:] {
		f(&dst[0], &x[0], scale, shift, atOnce)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], scale, shift, len(dst))
	}
}
