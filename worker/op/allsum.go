package op

import "fmt"

// AllSum all-reduces its operand over all ranks with Draw.Sum. Outside training it is the identity. All ranks must
// run their AllSum operators in the same order.
type AllSum struct{}

// Shape returns the shape of the operand.
func (AllSum) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 {
		return nil, fmt.Errorf("sum over ranks of %v: want one operand", in)
	}
	return in[0], nil
}

// Backward all-reduces the gradient, because each rank's operand contributes to every rank's result.
func (AllSum) Backward([]Shape) Backward {
	return Backward{[]Step{{AllSum{}, []Ref{Given}}}, []int{0}}
}

// Random marks AllSum as an operator whose result does not depend on its operand alone, so that it is never
// constant-folded. Even the sum of a constant depends on the number of ranks.
func (AllSum) Random() {}

// InPlace marks that the result may overwrite the operand.
func (AllSum) InPlace() {}

// Run all-reduces the operand during training, and blocks until all ranks have contributed. If Draw.Sum fails, Run
// panics with its error.
func (AllSum) Run(c *Call) {
	copy(c.Out.Data, c.In[0].Data)
	if !c.Draw.Train || c.Draw.Sum == nil {
		return
	}
	if err := c.Draw.Sum(c.Out.Data); err != nil {
		panic(err)
	}
}
