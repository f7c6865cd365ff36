package op

import "github.com/gorun-ml/gorun/kernels/vec"

// Mul computes a·b element-wise.
type Mul struct{}

// Shape returns the operands' common shape.
func (Mul) Shape(in []Shape) (Shape, error) { return alike("product", 2, in) }

// Backward multiplies the gradient by the other operand.
func (Mul) Backward([]Shape) Backward {
	return Backward{[]Step{{Mul{}, []Ref{Given, 1}}, {Mul{}, []Ref{Given, 0}}}, []int{0, 1}}
}

// InPlace marks that the result may overwrite the first operand.
func (Mul) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
func (Mul) Run(c *Call) { vec.Mul(c.Out.Data, c.In[0].Data, c.In[1].Data) }

// Scale multiplies every element of its operand by the constant By.
type Scale struct{ By float32 }

// Shape returns the result's shape, which is that of the first operand.
func (Scale) Shape(in []Shape) (Shape, error) { return alike("scale", 1, in) }

// Backward scales the gradient by the same factor.
func (s Scale) Backward([]Shape) Backward { return Backward{[]Step{{s, []Ref{Given}}}, []int{0}} }

// InPlace marks that the result may overwrite the first operand.
func (Scale) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
func (s Scale) Run(c *Call) { vec.Scale(c.Out.Data, c.In[0].Data, s.By) }
