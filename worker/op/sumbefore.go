package op

import "fmt"

// SumBefore is the exclusive cumulative sum along the last dimension.
type SumBefore struct {
	Reverse bool // sums the elements after each index instead
}

// Shape returns the result's shape, which is that of the first operand.
func (SumBefore) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) == 0 {
		return nil, fmt.Errorf("running sum of %v: want one operand with a dimension", in)
	}
	return in[0], nil
}

// Backward computes the cumulative sum of the gradient in the opposite direction.
func (s SumBefore) Backward([]Shape) Backward {
	return Backward{[]Step{{SumBefore{!s.Reverse}, []Ref{Given}}}, []int{0}}
}

// InPlace marks that the result may overwrite the first operand.
func (SumBefore) InPlace() {}

// Run computes the operator's result on the CPU, in one pass over the data.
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
