package translate

import "math"

// A curve is a scalar function and its derivative, which is nil if it is unknown.
type curve struct{ of, slope func(x float64) float64 }

// level returns 0, the derivative of a piecewise constant function such as Floor or Sign.
func level(float64) float64 { return 0 }

// Activation and math functions, with their derivatives, that several ONNX operators share.
var (
	rectified = curve{func(x float64) float64 { return max(x, 0) }, func(x float64) float64 { return either(x > 0, 1, 0) }}
	tanh      = curve{math.Tanh, func(x float64) float64 { y := math.Tanh(x); return 1 - y*y }}
	logistic  = curve{sigmoid, func(x float64) float64 { y := sigmoid(x); return y * (1 - y) }}
	root      = curve{math.Sqrt, func(x float64) float64 { return 1 / (2 * math.Sqrt(x)) }}
	softplus  = curve{func(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }, sigmoid}
	softsign  = curve{
		func(x float64) float64 { return x / (1 + math.Abs(x)) },
		func(x float64) float64 { return 1 / ((1 + math.Abs(x)) * (1 + math.Abs(x))) },
	}
)

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

// times returns the function that multiplies x by the given factor, with its derivative.
func times(by float64) curve {
	return curve{func(x float64) float64 { return x * by }, func(float64) float64 { return by }}
}

// below0 returns the function that is x for x >= 0, and alpha·f(x) otherwise.
func below0(alpha float64, f curve) curve {
	of, slope := f.of, f.slope
	return curve{
		func(x float64) float64 {
			if x < 0 {
				return alpha * of(x)
			}
			return x
		},
		func(x float64) float64 {
			if x <= 0 {
				return alpha * slope(x)
			}
			return 1
		},
	}
}

func leaky(alpha float64) curve { return below0(alpha, times(1)) }

func elu(alpha float64) curve { return below0(alpha, curve{math.Expm1, math.Exp}) }

func hardSigmoid(alpha, beta float64) curve {
	return curve{
		func(x float64) float64 { return max(0, min(1, alpha*x+beta)) },
		func(x float64) float64 { return either(alpha*x+beta > 0 && alpha*x+beta < 1, alpha, 0) },
	}
}
