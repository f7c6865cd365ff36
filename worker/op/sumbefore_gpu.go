package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (s SumBefore) Launch(c *Launch) error {
	return cuda.SumBefore(c.On, c.Out.At, c.In[0].At, matrix(c.Out.Shape), last(c.Out.Shape), s.Reverse)
}
