package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// ReLU computes max(x, 0).
type ReLU struct{}

// Shape returns the result's shape, which is that of the first operand.
func (ReLU) Shape(in []Shape) (Shape, error) { return alike("relu", 1, in) }

// Backward returns the gradient computation, which reads the forward result but not the input.
func (ReLU) Backward([]Shape) Backward {
	return Backward{[]Step{{ReLUGradient{}, []Ref{Result, Given}}}, []int{0}}
}

// InPlace marks that the result may overwrite the first operand.
func (ReLU) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
func (ReLU) Run(c *Call) { vec.ReLU(c.Out.Data, c.In[0].Data) }

// ReLUGradient is the gradient of ReLU. Its operands are the result of a ReLU and the output gradient. It passes
// the gradient through where that result is positive, and is 0 elsewhere.
type ReLUGradient struct{}

// Shape returns the operands' common shape.
func (ReLUGradient) Shape(in []Shape) (Shape, error) { return alike("relu's gradient", 2, in) }

// Backward returns no gradient, because ReLUGradient is used only in backward passes.
func (ReLUGradient) Backward(in []Shape) Backward { return constant(in) }

// Run computes the operator's result on the CPU, in one pass over the data.
func (ReLUGradient) Run(c *Call) { vec.ReLUGradient(c.Out.Data, c.In[0].Data, c.In[1].Data) }

// alike checks that there is the given number of operands, all of the same shape, and returns that shape.
func alike(name string, operands int, in []Shape) (Shape, error) {
	if len(in) != operands {
		return nil, fmt.Errorf("%s: %d operands, want %d", name, len(in), operands)
	}
	for _, s := range in[1:] {
		if !s.Equal(in[0]) {
			return nil, fmt.Errorf("%s of %v: shapes differ", name, in)
		}
	}
	return in[0], nil
}
