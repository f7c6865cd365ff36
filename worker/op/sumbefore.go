package op

import "fmt"

// SumBefore is, at each place of the last dimension, the sum of the numbers before it.
type SumBefore struct {
	Reverse bool // of those after it instead
}

// Shape is x's.
func (SumBefore) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) == 0 {
		return nil, fmt.Errorf("running sum of %v: want one operand with a dimension", in)
	}
	return in[0], nil
}

// Backward sums from the other end.
func (s SumBefore) Backward([]Shape) Backward {
	return Backward{[]Step{{SumBefore{!s.Reverse}, []Ref{Given}}}, []int{0}}
}

// InPlace says that the result may take x's memory.
func (SumBefore) InPlace() {}

// Run goes over x once.
func (s SumBefore) Run(c *Call) {
	n := last(c.Out.Shape)
	for row := 0; row < len(c.Out.Data); row += n {
		var sum float32
		for i := range n {
			if s.Reverse {
				i = n - 1 - i
			}
			c.Out.Data[row+i], sum = sum, sum+c.In[0].Data[row+i]
		}
	}
}
