package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (Add) Launch(c *Launch) error { return c.combine(cuda.Add, c.In[0], c.In[1]) }

// Launch runs the operator on a GPU.
func (Mul) Launch(c *Launch) error { return c.combine(cuda.Multiplied, c.In[0], c.In[1]) }

// Launch runs the operator on a GPU.
func (s Scale) Launch(c *Launch) error {
	return cuda.Scale(c.On, c.Out.At, c.In[0].At, s.By, c.Out.Shape.Size())
}

var combinationsOnGPU = map[string]cuda.Combination{
	"+": cuda.Add, "-": cuda.Subtract, "*": cuda.Multiplied, "/": cuda.Divide, "^": cuda.Power,
	"<": cuda.Less, ">": cuda.Greater, "<=": cuda.LessOrEqual, ">=": cuda.GreaterOrEqual, "==": cuda.Equal, "!=": cuda.Unequal,
}

// Launch runs the operator on a GPU.
func (p Pairwise) Launch(c *Launch) error {
	return c.combine(combinationsOnGPU[p.F], c.In[0], c.In[1])
}

func (p pairwiseGradient) Launch(c *Launch) error {
	return cuda.CombineGradient(c.On, combinationsOnGPU[p.F], p.Of, c.Out.At, c.In[0].At, c.Out.Shape.Size(), c.In[1].operand(), c.In[2].operand())
}
