package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Pointwise is an element-wise unary function. F is the function's name in gorgonia: abs, sign, ceil, floor, sin,
// cos, exp, ln, log2, neg, square, sqrt, inv, cube, tanh, sigmoid, log1p, expm1, erf or softplus.
type Pointwise struct{ F string }

// function is a unary function and its derivative, which may use both the input x and the result y.
type function struct {
	of    func(x float64) float64
	slope func(x, y float64) float64
}

var functions = map[string]function{
	"abs":      {math.Abs, func(x, _ float64) float64 { return sign(x) }},
	"sign":     {sign, nil},
	"ceil":     {math.Ceil, nil},
	"floor":    {math.Floor, nil},
	"sin":      {math.Sin, func(x, _ float64) float64 { return math.Cos(x) }},
	"cos":      {math.Cos, func(x, _ float64) float64 { return -math.Sin(x) }},
	"exp":      {math.Exp, func(_, y float64) float64 { return y }},
	"ln":       {math.Log, func(x, _ float64) float64 { return 1 / x }},
	"log2":     {math.Log2, func(x, _ float64) float64 { return 1 / (x * math.Ln2) }},
	"neg":      {func(x float64) float64 { return -x }, func(float64, float64) float64 { return -1 }},
	"square":   {func(x float64) float64 { return x * x }, func(x, _ float64) float64 { return 2 * x }},
	"sqrt":     {math.Sqrt, func(_, y float64) float64 { return 1 / (2 * y) }},
	"inv":      {func(x float64) float64 { return 1 / x }, func(_, y float64) float64 { return -y * y }},
	"cube":     {func(x float64) float64 { return x * x * x }, func(x, _ float64) float64 { return 3 * x * x }},
	"tanh":     {math.Tanh, func(_, y float64) float64 { return 1 - y*y }},
	"sigmoid":  {sigmoid, func(_, y float64) float64 { return y * (1 - y) }},
	"log1p":    {math.Log1p, func(x, _ float64) float64 { return 1 / (1 + x) }},
	"expm1":    {math.Expm1, func(_, y float64) float64 { return y + 1 }},
	"erf":      {math.Erf, func(x, _ float64) float64 { return 2 / math.Sqrt(math.Pi) * math.Exp(-x*x) }},
	"softplus": {softplus, func(x, _ float64) float64 { return sigmoid(x) }},
}

// Shape returns the result's shape, which is that of the first operand.
func (p Pointwise) Shape(in []Shape) (Shape, error) {
	if _, ok := functions[p.F]; !ok {
		return nil, fmt.Errorf("unknown function %q", p.F)
	}
	return alike(p.F, 1, in)
}

// Backward returns the gradient computation, which reads both the forward input and the result. The functions sign,
// ceil and floor have no gradient.
func (p Pointwise) Backward([]Shape) Backward {
	if functions[p.F].slope == nil {
		return Backward{Of: []int{None}}
	}
	return Backward{[]Step{{pointwiseGradient(p), []Ref{Given, 0, Result}}}, []int{0}}
}

// InPlace marks that the result may overwrite the first operand.
func (Pointwise) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
func (p Pointwise) Run(c *Call) {
	out := c.Out.Data
	in := c.In[0].Data[:len(out)]
	switch p.F {
	case "exp":
		vec.Exp(out, in)
	case "ln":
		vec.Log(out, in)
	case "tanh":
		vec.Tanh(out, in)
	case "sigmoid":
		vec.Sigmoid(out, in)
	case "neg":
		vec.Scale(out, in, -1)
	case "square":
		vec.Mul(out, in, in)
	case "inv":
		for i, x := range in {
			out[i] = 1 / x
		}
	default:
		f := functions[p.F].of
		for i, x := range in {
			out[i] = float32(f(float64(x)))
		}
	}
}

// pointwiseGradient is the gradient of a Pointwise operator. It multiplies the output gradient, its first operand,
// by the derivative of F. Its other operands are the forward input and the forward result.
type pointwiseGradient struct{ F string }

func (pointwiseGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (pointwiseGradient) Backward(in []Shape) Backward { return constant(in) }

func (pointwiseGradient) InPlace() {}

func (p pointwiseGradient) Run(c *Call) {
	out := c.Out.Data
	slope, given, x, y := functions[p.F].slope, c.In[0].Data, c.In[1].Data, c.In[2].Data
	switch p.F {
	case "exp":
		vec.Mul(out, given, y)
		return
	case "ln":
		vec.Div(out, given, x)
		return
	case "tanh":
		vec.TanhGradient(out, y, given)
		return
	case "sigmoid":
		vec.SigmoidGradient(out, y, given)
		return
	case "neg":
		vec.Scale(out, given, -1)
		return
	case "square":
		vec.Mul(out, given, x)
		vec.Scale(out, out, 2)
		return
	}
	for i := range out {
		out[i] = given[i] * float32(slope(float64(x[i]), float64(y[i])))
	}
}

func sign(x float64) float64 {
	switch {
	case x > 0:
		return 1
	case x < 0:
		return -1
	}
	return 0
}

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

func softplus(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }
