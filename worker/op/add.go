package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Add computes a + b. The shape of b is either that of a or its trailing dimensions. In the latter case b is
// broadcast, as for a bias or a position embedding.
type Add struct{}

// Shape returns the result's shape, which is that of the first operand.
func (Add) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 {
		return nil, fmt.Errorf("add: %d operands, want 2", len(in))
	}
	a, b := in[0], in[1]
	if over := len(a) - len(b); over < 0 || len(b) == 0 || !a[over:].Equal(b) {
		return nil, fmt.Errorf("add of %v: the second shape must equal the first or its trailing dimensions", in)
	}
	return a, nil
}

// Backward passes the result's gradient to both operands. For the second operand it is summed over the dimensions
// along which that operand was broadcast.
func (Add) Backward(in []Shape) Backward {
	if len(in[0]) == len(in[1]) {
		return Backward{Of: []int{Same, Same}}
	}
	return Backward{[]Step{{SumRows{Dims: len(in[1])}, []Ref{Given}}}, []int{Same, 0}}
}

// InPlace marks that the result may overwrite the first operand.
func (Add) InPlace() {}

// Run computes the sum in one pass.
func (Add) Run(c *Call) { vec.AddRow(c.Out.Data, c.In[0].Data, c.In[1].Data) }

// SumRows sums over all leading dimensions, so that shape … × n becomes n. Dims is the number of trailing
// dimensions to keep; 0 means 1.
type SumRows struct{ Dims int }

// Shape returns the trailing dimensions that are kept.
func (s SumRows) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) <= max(s.Dims, 1) {
		return nil, fmt.Errorf("sum of the rows of %v to %d dimensions: want one operand with more dimensions", in, max(s.Dims, 1))
	}
	return in[0][len(in[0])-max(s.Dims, 1):], nil
}

// Backward returns no gradient, because SumRows is used only in backward passes.
func (SumRows) Backward(in []Shape) Backward { return constant(in) }

// Run sums the rows in one pass.
func (SumRows) Run(c *Call) {
	clear(c.Out.Data)
	vec.SumRows(c.Out.Data, c.In[0].Data)
}
