package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Pairwise is an element-wise binary operator. The operands have the same shape, or one of them is a scalar. F is
// one of + - * / ^, or a comparison (< > <= >= == !=), whose result is 1 for true and 0 for false.
type Pairwise struct{ F string }

// combination is a binary function in float64, with its two partial derivatives.
type combination struct {
	of     func(a, b float64) float64
	slopes [2]func(a, b float64) float64
}

var combinations = map[string]combination{
	"+": {func(a, b float64) float64 { return a + b }, slopes(func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return 1 })},
	"-": {func(a, b float64) float64 { return a - b }, slopes(func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return -1 })},
	"*": {func(a, b float64) float64 { return a * b }, slopes(func(a, b float64) float64 { return b }, func(a, b float64) float64 { return a })},
	"/": {func(a, b float64) float64 { return a / b }, slopes(func(a, b float64) float64 { return 1 / b }, func(a, b float64) float64 { return -a / (b * b) })},
	"^": {math.Pow, slopes(
		func(a, b float64) float64 { return b * math.Pow(a, b-1) },
		func(a, b float64) float64 { return math.Pow(a, b) * math.Log(a) })},
	"<":  {of: func(a, b float64) float64 { return truth(a < b) }},
	">":  {of: func(a, b float64) float64 { return truth(a > b) }},
	"<=": {of: func(a, b float64) float64 { return truth(a <= b) }},
	">=": {of: func(a, b float64) float64 { return truth(a >= b) }},
	"==": {of: func(a, b float64) float64 { return truth(a == b) }},
	"!=": {of: func(a, b float64) float64 { return truth(a != b) }},
}

func slopes(a, b func(a, b float64) float64) [2]func(a, b float64) float64 {
	return [2]func(a, b float64) float64{a, b}
}

func truth(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

// Shape returns the result's shape: the operands' common shape, or that of the larger operand if the other is a
// scalar.
func (p Pairwise) Shape(in []Shape) (Shape, error) {
	if _, ok := combinations[p.F]; !ok {
		return nil, fmt.Errorf("unknown binary operator %q", p.F)
	}
	if len(in) != 2 {
		return nil, fmt.Errorf("%q: %d operands, want 2", p.F, len(in))
	}
	a, b := in[0], in[1]
	switch {
	case a.Equal(b), b.Size() == 1 && len(b) <= len(a):
		return a, nil
	case a.Size() == 1:
		return b, nil
	case b.Size() == 1:
		return a, nil
	}
	return nil, fmt.Errorf("%q of %v: shapes differ", p.F, in)
}

// Backward computes each operand's gradient element-wise. The gradient of a scalar operand is then summed.
func (p Pairwise) Backward(in []Shape) Backward {
	b := Backward{Of: []int{None, None}}
	if combinations[p.F].slopes[0] == nil {
		return b
	}
	for i, s := range in {
		b.Of[i] = len(b.Steps)
		b.Steps = append(b.Steps, Step{pairwiseGradient{p.F, i}, []Ref{Given, 0, 1}})
		if result, _ := p.Shape(in); !s.Equal(result) {
			b.Steps = append(b.Steps, Step{Sum{}, []Ref{Earlier(b.Of[i])}}, Step{Reshape{DimsOf(s...)}, []Ref{Earlier(b.Of[i] + 1)}})
			b.Of[i] += 2
		}
	}
	return b
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (p Pairwise) Run(c *Call) {
	out, a, b := c.Out.Data, c.In[0].Data, c.In[1].Data
	stepA, stepB := step(a, out), step(b, out)
	switch {
	case p.F == "+" && stepA&stepB == 1:
		vec.Add(out, a, b)
	case p.F == "-" && stepA&stepB == 1:
		vec.Sub(out, a, b)
	case p.F == "/" && stepA&stepB == 1:
		vec.Div(out, a, b)
	case p.F == "+":
		for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
			out[i] = a[j] + b[k]
		}
	case p.F == "-":
		for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
			out[i] = a[j] - b[k]
		}
	case p.F == "*" && stepA&stepB == 1:
		vec.Mul(out, a, b)
	case p.F == "*" && stepA == 1:
		vec.Scale(out, a, b[0])
	case p.F == "*" && stepB == 1:
		vec.Scale(out, b, a[0])
	case p.F == "*":
		for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
			out[i] = a[j] * b[k]
		}
	case p.F == "/":
		for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
			out[i] = a[j] / b[k]
		}
	default:
		f := combinations[p.F].of
		for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
			out[i] = float32(f(float64(a[j]), float64(b[k])))
		}
	}
}

// step returns the stride for reading x: 0 if x is a scalar that is broadcast over out, and 1 otherwise.
func step(x, out []float32) int {
	if len(x) < len(out) {
		return 0
	}
	return 1
}

// pairwiseGradient is the gradient of a Pairwise operator. It multiplies the output gradient, its first operand, by
// the partial derivative of F with respect to operand Of.
type pairwiseGradient struct {
	F  string
	Of int
}

func (pairwiseGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (pairwiseGradient) Backward(in []Shape) Backward { return constant(in) }

func (pairwiseGradient) InPlace() {}

func (p pairwiseGradient) Run(c *Call) {
	out, given, a, b := c.Out.Data, c.In[0].Data, c.In[1].Data, c.In[2].Data
	slope := combinations[p.F].slopes[p.Of]
	stepA, stepB := step(a, out), step(b, out)
	switch other := [2][]float32{b, a}[p.Of]; {
	case p.F == "+" || p.F == "-" && p.Of == 0:
		copy(out, given)
		return
	case p.F == "-":
		vec.Scale(out, given, -1)
		return
	case p.F == "/" && p.Of == 0 && len(b) == len(out):
		vec.Div(out, given, b)
		return
	case p.F == "*" && len(other) == len(out):
		vec.Mul(out, given, other)
		return
	case p.F == "*":
		vec.Scale(out, given, other[0])
		return
	}
	for i, j, k := 0, 0, 0; i < len(out); i, j, k = i+1, j+stepA, k+stepB {
		out[i] = given[i] * float32(slope(float64(a[j]), float64(b[k])))
	}
}
