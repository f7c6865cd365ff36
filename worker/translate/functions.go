package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// functions returns the translators of ONNX's element-wise unary operators, such as Relu and Exp.
func functions() family {
	f := family{
		"Relu":       withIntegers(op.ReLU{}, rectified, func(x int64) int64 { return max(x, 0) }),
		"Neg":        withIntegers(op.Pointwise{F: "neg"}, curve{of: func(x float64) float64 { return -x }}, func(x int64) int64 { return -x }),
		"Abs":        withIntegers(op.Pointwise{F: "abs"}, curve{math.Abs, sign}, func(x int64) int64 { return max(x, -x) }),
		"Sign":       withIntegers(op.Pointwise{F: "sign"}, curve{sign, level}, func(x int64) int64 { return int64(sign(float64(x))) }),
		"Tanh":       fractional(op.Tanh{}, tanh),
		"Sigmoid":    fractional(op.Sigmoid{}, logistic),
		"Exp":        fractional(op.Pointwise{F: "exp"}, curve{math.Exp, math.Exp}),
		"Log":        fractional(op.Pointwise{F: "ln"}, curve{of: math.Log}),
		"Sqrt":       fractional(op.Pointwise{F: "sqrt"}, root),
		"Erf":        fractional(op.Pointwise{F: "erf"}, curve{of: math.Erf}),
		"Softplus":   fractional(op.Pointwise{F: "softplus"}, softplus),
		"Reciprocal": fractional(op.Pointwise{F: "inv"}, curve{of: func(x float64) float64 { return 1 / x }}),
		"Ceil":       fractional(op.Pointwise{F: "ceil"}, curve{math.Ceil, level}),
		"Floor":      fractional(op.Pointwise{F: "floor"}, curve{math.Floor, level}),
		"Sin":        fractional(op.Pointwise{F: "sin"}, curve{math.Sin, math.Cos}),
		"Cos":        fractional(op.Pointwise{F: "cos"}, curve{of: math.Cos}),
		"IsNaN":      func(g *graph, n *onnx.Node) error { return g.test(n, math.IsNaN) },
		"IsInf": func(g *graph, n *onnx.Node) error {
			up, down := integer(n, "detect_positive", 1) != 0, integer(n, "detect_negative", 1) != 0
			return g.test(n, func(x float64) bool { return up && math.IsInf(x, 1) || down && math.IsInf(x, -1) })
		},
	}
	for name, of := range map[string]curve{
		"Tan":      {math.Tan, func(x float64) float64 { return 1 / (math.Cos(x) * math.Cos(x)) }},
		"Asin":     {math.Asin, func(x float64) float64 { return 1 / math.Sqrt(1-x*x) }},
		"Acos":     {math.Acos, func(x float64) float64 { return -1 / math.Sqrt(1-x*x) }},
		"Atan":     {math.Atan, func(x float64) float64 { return 1 / (1 + x*x) }},
		"Sinh":     {math.Sinh, math.Cosh},
		"Cosh":     {math.Cosh, math.Sinh},
		"Asinh":    {math.Asinh, func(x float64) float64 { return 1 / math.Sqrt(x*x+1) }},
		"Acosh":    {math.Acosh, func(x float64) float64 { return 1 / math.Sqrt(x*x-1) }},
		"Atanh":    {math.Atanh, func(x float64) float64 { return 1 / (1 - x*x) }},
		"Log1p":    {math.Log1p, func(x float64) float64 { return 1 / (1 + x) }},
		"Expm1":    {math.Expm1, math.Exp},
		"Round":    {math.RoundToEven, level},
		"Softsign": softsign,
	} {
		f[name] = fractional(nil, of)
	}
	return f
}

func sign(x float64) float64 {
	switch {
	case x > 0:
		return 1
	case x < 0:
		return -1
	}
	return x // 0 and NaN
}

// fractional returns the translator of an element-wise function f that is defined only for floating-point types. If
// fast is not nil, it is the operator of package op that is used for float32.
func fractional(fast op.Op, f curve) func(g *graph, n *onnx.Node) error {
	return func(g *graph, n *onnx.Node) error { return g.function(n, fast, f, nil) }
}

// withIntegers returns the translator of an element-wise function that is defined for both floating-point and
// integer types. The function ofWhole computes it for integers. The other arguments are those of fractional.
func withIntegers(fast op.Op, f curve, ofWhole func(x int64) int64) func(g *graph, n *onnx.Node) error {
	return func(g *graph, n *onnx.Node) error { return g.function(n, fast, f, ofWhole) }
}

func (g *graph) function(n *onnx.Node, fast op.Op, f curve, ofWhole func(x int64) int64) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	v, err = g.each(v, fast, f, ofWhole)
	return g.result(n, v, err)
}

// each applies a function to every element of v, and keeps v's type. It uses the operator fast for float32 if that
// is not nil, f for other floating-point values, and ofWhole for integers.
func (g *graph) each(v Value, fast op.Op, f curve, ofWhole func(x int64) int64) (Value, error) {
	switch {
	case v.Type == onnx.Float32 && fast != nil:
		return g.apply(fast, v)
	case v.Type == onnx.Float64:
		return g.mapCurve(v, f, unary[float64, float64](f.of), Double)
	case floating(v.Type):
		of := f.of
		out, err := g.mapCurve(v, f, unary[float32, float32](func(x float32) float32 { return float32(of(float64(x))) }), Float)
		if err != nil {
			return out, err
		}
		return g.narrow(out)
	case isInteger(v.Type) && ofWhole != nil:
		out, err := g.as(v, Whole)
		if err == nil {
			out, err = g.mapped(out, "function", v.Type, unary[int64, int64](ofWhole), Whole)
		}
		if err != nil {
			return out, err
		}
		return g.narrow(out)
	}
	return v, fmt.Errorf("an operand of %v is not supported", v.Type)
}

// test translates a node such as IsNaN, whose result is the predicate f applied to each element of its input.
func (g *graph) test(n *onnx.Node, f func(x float64) bool) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if v, err = g.as(v, Double); err != nil {
		return err
	}
	v, err = g.mapped(v, "test", onnx.Bool, unary[float64, float32](func(x float64) float32 { return truth(f(x)) }), Float)
	return g.result(n, v, err)
}
