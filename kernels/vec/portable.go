package vec

import (
	"math"
	"unsafe"
)

// inGo holds the pure Go kernels: the reference for the assembly, and the fallback on other CPUs. They evaluate
// functions in float64.
var inGo = &level{
	name: "portable",

	exp:      function(math.Exp),
	log:      function(math.Log),
	tanh:     function(math.Tanh),
	sigmoid:  function(sigmoid),
	erf:      function(math.Erf),
	gelu:     function(func(x float64) float64 { return finiteBelow(x) * normal(x) }),
	geluTanh: function(func(x float64) float64 { return finiteBelow(x) * sigmoid(geluA*x+geluB*x*x*x) }),
	silu:     function(func(x float64) float64 { return finiteBelow(x) * sigmoid(x) }),
	relu:     function(func(x float64) float64 { return max(x, 0) }),

	add: combination(func(x, y float32) float32 { return x + y }),
	sub: combination(func(x, y float32) float32 { return x - y }),
	mul: combination(func(x, y float32) float32 { return x * y }),
	div: combination(func(x, y float32) float32 { return x / y }),
	reluGradient: combination(func(x, y float32) float32 {
		if x > 0 {
			return y
		}
		return 0
	}),
	tanhGradient:     combination(func(x, y float32) float32 { return y * (1 - x*x) }),
	sigmoidGradient:  combination(func(x, y float32) float32 { return y * (x * (1 - x)) }),
	geluGradient:     derivative(geluGradient),
	geluTanhGradient: derivative(geluTanhGradient),
	siluGradient:     derivative(siluGradient),
	softmaxGradient:  portableSoftmaxGradient,

	less:      combination(func(x, y float32) float32 { return truth(x < y) }),
	lessEqual: combination(func(x, y float32) float32 { return truth(x <= y) }),
	equal:     combination(func(x, y float32) float32 { return truth(x == y) }),
	notEqual:  combination(func(x, y float32) float32 { return truth(x != y) }),
	maxPool:   portableMaxPool,

	scale: func(dst, x *float32, a float32, n int) {
		d, xs := slice(dst, n), slice(x, n)
		for i, v := range xs {
			d[i] = a * v
		}
	},
	addScaled: func(dst, x *float32, a float32, n int) {
		d, xs := slice(dst, n), slice(x, n)
		for i, v := range xs {
			d[i] += a * v
		}
	},
	addRows: func(dst, x *float32, rows, n int) {
		d, xs := slice(dst, n), slice(x, rows*n)
		for i, v := range xs {
			d[i%n] += v
		}
	},

	dots:             portableChosen(portableDot),
	squaredDistances: portableChosen(portableSquaredDistance),

	sum:           portableSum,
	sumSquares:    func(x *float32, n int) float32 { return portableSumDeviations(x, 0, n) },
	sumDeviations: portableSumDeviations,
	sumExp:        func(x *float32, shift float32, n int) float32 { return portableExpShifted(nil, x, shift, n) },
	largest:       portableLargest,
	dot:           portableDot,
	softmax:       portableSoftmax,
	expShifted:    portableExpShifted,
	normalize:     portableNormalize,
	normalizeGain: portableNormalizeGain,
	normSums:      portableNormSums,
	normGradient:  portableNormGradient,
	addNormalized: portableAddNormalized,
	affine: func(dst, x *float32, scale, shift float32, n int) {
		d := slice(dst, n)
		for i, v := range slice(x, n) {
			d[i] = scale*v + shift
		}
	},
	affineReLU: func(dst, x *float32, scale, shift float32, n int) {
		d := slice(dst, n)
		for i, v := range slice(x, n) {
			d[i] = max(scale*v+shift, 0)
		}
	},
	sumsAbout: portableSumsAbout,
	combine: func(dst, x, y *float32, a, b, c float32, n int) {
		d, ys := slice(dst, n), slice(y, n)
		for i, v := range slice(x, n) {
			d[i] = a*v + (b*ys[i] + c)
		}
	},
	dropout: portableDropout,
}

func slice(p *float32, n int) []float32 { return unsafe.Slice(p, n) }

func function(f func(float64) float64) unary {
	return func(dst, x *float32, n int) {
		d, xs := slice(dst, n), slice(x, n)
		for i, v := range xs {
			d[i] = float32(f(float64(v)))
		}
	}
}

func combination(f func(x, y float32) float32) binary {
	return func(dst, x, y *float32, n int) {
		d, xs, ys := slice(dst, n), slice(x, n), slice(y, n)
		for i, v := range xs {
			d[i] = f(v, ys[i])
		}
	}
}

// derivative builds a gradient kernel from the derivative f.
func derivative(f func(float64) float64) binary {
	return combination(func(x, y float32) float32 { return y * float32(f(float64(x))) })
}

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

func normal(x float64) float64 { return math.Erfc(-x*math.Sqrt2/2) / 2 }

// finite and finiteBelow clamp infinities. That prevents ∞·0 from giving NaN where the true limit is 0.
func finite(x float64) float64      { return min(finiteBelow(x), math.MaxFloat32) }
func finiteBelow(x float64) float64 { return max(x, -math.MaxFloat32) }

// The coefficients a and b of the tanh approximation of GELU, x·½(1 + tanh u). It is computed with the sigmoid σ,
// as ½(1 + tanh u) = σ(2u), where 2u = x(a + bx²).
const (
	geluA = 1.5957691216057308 // 2·√(2/π)
	geluB = geluA * 0.044715
)

func geluGradient(x float64) float64 {
	x = finite(x)
	return normal(x) + x*math.Exp(-x*x/2)/math.Sqrt(2*math.Pi)
}

func geluTanhGradient(x float64) float64 {
	x = min(max(x, -1e4), 1e4)
	s := sigmoid(geluA*x + geluB*x*x*x)
	return s + x*s*(1-s)*(geluA+3*geluB*x*x)
}

func siluGradient(x float64) float64 {
	x = finite(x)
	s := sigmoid(x)
	return s * (1 + x*(1-s))
}
