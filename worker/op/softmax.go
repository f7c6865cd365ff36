package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// Softmax computes eˣ / Σ eˣ along the last dimension.
type Softmax struct{}

// Shape returns the result's shape, which is that of the first operand.
func (Softmax) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) == 0 {
		return nil, fmt.Errorf("softmax of %v: want one operand that has a dimension", in)
	}
	return in[0], nil
}

// Backward returns the gradient computation, which reads the forward result but not the input.
func (Softmax) Backward([]Shape) Backward {
	return Backward{[]Step{{softmaxGradient{}, []Ref{Given, Result}}}, []int{0}}
}

// InPlace marks that the result may overwrite the first operand.
func (Softmax) InPlace() {}

// Run computes the softmax of each row on the CPU, in three passes over the row.
func (Softmax) Run(c *Call) {
	parallel.For(matrix(c.Out.Shape), c.passes(4), c, func(c *Call, _ *parallel.Thread, lo, hi int) {
		out, x, n := c.Out.Data, c.In[0].Data, last(c.Out.Shape)
		for r := lo; r < hi; r++ {
			vec.Softmax(out[r*n:][:n], x[r*n:])
		}
	})
}

// softmaxGradient computes y·(g − Σ y·g). Its operands are the output gradient g and the forward result y.
type softmaxGradient struct{}

func (softmaxGradient) Shape(in []Shape) (Shape, error) {
	return alike("softmax's gradient", 2, in)
}

func (softmaxGradient) Backward(in []Shape) Backward { return constant(in) }

func (softmaxGradient) InPlace() {}

func (softmaxGradient) Run(c *Call) {
	parallel.For(matrix(c.Out.Shape), c.passes(2), c, func(c *Call, _ *parallel.Thread, lo, hi int) {
		out, g, y, n := c.Out.Data, c.In[0].Data, c.In[1].Data, last(c.Out.Shape)
		for r := lo; r < hi; r++ {
			vec.SoftmaxGradient(out[r*n:][:n], y[r*n:], g[r*n:])
		}
	})
}

// last returns the size of the last dimension.
func last(s Shape) int { return s[len(s)-1] }
