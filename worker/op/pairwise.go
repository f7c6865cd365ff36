package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// Pairwise is an element-wise binary operator. The operands have the same shape, or one of them is a scalar. F is
// one of + - * / ^, or a comparison (< > <= >= == !=), whose result is 1 for true and 0 for false.
type Pairwise struct{ F string }

// combination is the kernel of a binary function, with its two partial derivatives in float64.
type combination struct {
	of     func(dst, a, b []float32)
	slopes [2]func(a, b float64) float64
}

var combinations = map[string]combination{
	"+": {vec.Add, slopes(func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return 1 })},
	"-": {vec.Sub, slopes(func(a, b float64) float64 { return 1 }, func(a, b float64) float64 { return -1 })},
	"*": {vec.Mul, slopes(func(a, b float64) float64 { return b }, func(a, b float64) float64 { return a })},
	"/": {vec.Div, slopes(func(a, b float64) float64 { return 1 / b }, func(a, b float64) float64 { return -a / (b * b) })},
	"^": {power, slopes(
		func(a, b float64) float64 { return b * math.Pow(a, b-1) },
		func(a, b float64) float64 { return math.Pow(a, b) * math.Log(a) })},
	"<":  {of: vec.Less},
	">":  {of: func(dst, a, b []float32) { vec.Less(dst, b, a) }},
	"<=": {of: vec.LessEqual},
	">=": {of: func(dst, a, b []float32) { vec.LessEqual(dst, b, a) }},
	"==": {of: vec.Equal},
	"!=": {of: vec.NotEqual},
}

func slopes(a, b func(a, b float64) float64) [2]func(a, b float64) float64 {
	return [2]func(a, b float64) float64{a, b}
}

func power(dst, a, b []float32) {
	for i := range dst {
		dst[i] = float32(math.Pow(float64(a[i]), float64(b[i])))
	}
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
	blocks := pairwiseBlocks{combinations[p.F].of, out, a, b}
	switch {
	case p.F == "*" && len(b) < len(out):
		vec.Scale(out, a, b[0])
		return
	case p.F == "*" && len(a) < len(out):
		vec.Scale(out, b, a[0])
		return
	case len(b) < len(out):
		blocks.b = c.Work.Floats(min(len(out), pairwiseBlock))
		fill(blocks.b, b[0])
	case len(a) < len(out):
		blocks.a = c.Work.Floats(min(len(out), pairwiseBlock))
		fill(blocks.a, a[0])
	}
	cost := parallel.Elements(2 * len(out))
	if p.F == "^" {
		cost = parallel.Elements(scalarPasses * len(out))
	}
	parallel.For((len(out)+pairwiseBlock-1)/pairwiseBlock, cost, blocks, pairwiseBlocks.run)
}

const (
	// pairwiseBlock is the number of elements per kernel call. A block stays in the L1 cache.
	pairwiseBlock = 1 << 10
	// scalarPasses estimates the cost of one function call per element, in vectorized passes.
	scalarPasses = 16
)

// pairwiseBlocks holds a kernel and its arguments. A scalar operand is repeated to the length of one block, so one
// kernel serves tensors and scalars on either side.
type pairwiseBlocks struct {
	kernel    func(dst, a, b []float32)
	out, a, b []float32
}

// run computes the blocks [lo, hi).
func (p pairwiseBlocks) run(_ *parallel.Thread, lo, hi int) {
	stepA, stepB := step(p.a, p.out), step(p.b, p.out)
	for i := lo * pairwiseBlock; i < hi*pairwiseBlock; i += pairwiseBlock {
		p.kernel(p.out[i:min(i+pairwiseBlock, len(p.out))], p.a[i*stepA:], p.b[i*stepB:])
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
	switch other := [2][]float32{b, a}[p.Of]; {
	case p.F == "+" || p.F == "-" && p.Of == 0:
		copy(out, given)
	case p.F == "-":
		vec.Scale(out, given, -1)
	case p.F == "/" && p.Of == 0 && len(b) == len(out):
		vec.Div(out, given, b)
	case p.F == "/" && p.Of == 0:
		vec.Scale(out, given, 1/b[0])
	case p.F == "*" && len(other) == len(out):
		vec.Mul(out, given, other)
	case p.F == "*":
		vec.Scale(out, given, other[0])
	default:
		parallel.For(len(out), c.passes(scalarPasses), bind(p, c), pairwiseGradientRange)
	}
}

// pairwiseGradientRange computes the elements [lo, hi) of a gradient that has no vectorized kernel.
func pairwiseGradientRange(c bound[pairwiseGradient], _ *parallel.Thread, lo, hi int) {
	out, given, a, b := c.Out.Data, c.In[0].Data, c.In[1].Data, c.In[2].Data
	slope := combinations[c.op.F].slopes[c.op.Of]
	stepA, stepB := step(a, out), step(b, out)
	for i := lo; i < hi; i++ {
		out[i] = given[i] * float32(slope(float64(a[i*stepA]), float64(b[i*stepB])))
	}
}
