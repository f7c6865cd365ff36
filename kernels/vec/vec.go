// Package vec implements the float32 kernels that training needs besides matrix multiplication: activation
// functions and their gradients, sums, softmax, normalization and dropout. They are single-threaded and use AVX-512
// or AVX2 where available, and pure Go elsewhere.
//
// Functions write len(dst) elements and panic if an input is shorter. An input may be dst itself, but must not
// otherwise overlap it. Rounding differs between instruction sets. exp, log, tanh, sigmoid and erf are accurate to
// within 4 ulp, including for denormals.
package vec

// Kernel signatures. Kernels do not check their arguments.
type (
	unary    func(dst, x *float32, n int)
	binary   func(dst, x, y *float32, n int)
	scaled   func(dst, x *float32, a float32, n int)
	affine   func(dst, x *float32, scale, shift float32, n int)
	sum      func(x *float32, n int) float32
	sumAbout func(x *float32, about float32, n int) float32
	chosen   func(dst, x, rows *float32, which *int32, count, n int)
)

// A level holds all of this package's kernels for one instruction set.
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

// levels lists the kernel implementations (one per instruction set) that this CPU supports, with the fastest last.
var levels = supported()

var fastest = levels[len(levels)-1]

// maxPerCall is the maximum number of elements per kernel call. Calls must be short, because assembly cannot be
// preempted: it blocks garbage collection and occupies what may be the rank's only CPU. Even a simple kernel can be
// slow, since the first access to new memory can take 10 µs per page.
const maxPerCall = 1 << 18

// pause is a preemption point. A call into assembly is not one, but the prologue of a non-leaf function is.
//
//go:noinline
func pause() { nothing() }

//go:noinline
func nothing() {}

func (f unary) on(dst, x []float32) {
	for x = x[:len(dst)]; len(dst) > maxPerCall; dst, x = dst[maxPerCall:], x[maxPerCall:] {
		f(&dst[0], &x[0], maxPerCall)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], len(dst))
	}
}

func (f binary) on(dst, x, y []float32) {
	for x, y = x[:len(dst)], y[:len(dst)]; len(dst) > maxPerCall; dst, x, y = dst[maxPerCall:], x[maxPerCall:], y[maxPerCall:] {
		f(&dst[0], &x[0], &y[0], maxPerCall)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], &y[0], len(dst))
	}
}

func (f scaled) on(dst, x []float32, a float32) {
	for x = x[:len(dst)]; len(dst) > maxPerCall; dst, x = dst[maxPerCall:], x[maxPerCall:] {
		f(&dst[0], &x[0], a, maxPerCall)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], a, len(dst))
	}
}

func (f affine) on(dst, x []float32, scale, shift float32) {
	for x = x[:len(dst)]; len(dst) > maxPerCall; dst, x = dst[maxPerCall:], x[maxPerCall:] {
		f(&dst[0], &x[0], scale, shift, maxPerCall)
		pause()
	}
	if len(dst) > 0 {
		f(&dst[0], &x[0], scale, shift, len(dst))
	}
}
