// Package vec implements the float32 kernels that training needs besides matrix multiplication: activation
// functions and their gradients, comparisons, sums, softmax, max pooling, normalization and dropout. They use AVX-512
// or AVX2 where available, and pure Go elsewhere. In a rank or a gorun command, element-wise functions divide long
// slices among threads (see gorun's --threads flag).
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
	pooling  func(dst, indices, x *float32, first, rows, width int)
)

// A level holds all of this package's kernels for one instruction set.
type level struct {
	name string

	exp, log, tanh, sigmoid, erf, gelu, geluTanh, silu, relu        unary
	add, sub, mul, div, reluGradient, tanhGradient, sigmoidGradient binary
	geluGradient, geluTanhGradient, siluGradient, softmaxGradient   binary
	less, lessEqual, equal, notEqual                                binary
	maxPool                                                         pooling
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

func (f unary) on(dst, x []float32) {
	switch x = x[:len(dst)]; {
	case len(dst) >= longFrom:
		long{unary: f, dst: dst, x: x}.run()
	case len(dst) > 0:
		f(&dst[0], &x[0], len(dst))
	}
}

func (f binary) on(dst, x, y []float32) {
	switch x, y = x[:len(dst)], y[:len(dst)]; {
	case len(dst) >= longFrom:
		long{binary: f, dst: dst, x: x, y: y}.run()
	case len(dst) > 0:
		f(&dst[0], &x[0], &y[0], len(dst))
	}
}

func (f scaled) on(dst, x []float32, a float32) {
	switch x = x[:len(dst)]; {
	case len(dst) >= longFrom:
		long{scaled: f, dst: dst, x: x, a: a}.run()
	case len(dst) > 0:
		f(&dst[0], &x[0], a, len(dst))
	}
}

func (f affine) on(dst, x []float32, scale, shift float32) {
	switch x = x[:len(dst)]; {
	case len(dst) >= longFrom:
		long{affine: f, dst: dst, x: x, a: scale, b: shift}.run()
	case len(dst) > 0:
		f(&dst[0], &x[0], scale, shift, len(dst))
	}
}
