package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (SumRows) Launch(c *Launch) error {
	n := c.Out.Shape.Size()
	return cuda.Reduce(c.On, cuda.Sum, c.Out.At, c.In[0].At, []int{c.In[0].Shape.Size() / n, n}, 0b01)
}

// Launch runs the operator on a GPU.
func (SumChannels) Launch(c *Launch) error {
	rows, channels, pixels := planes(c.In[0].Shape)
	return cuda.Reduce(c.On, cuda.Sum, c.Out.At, c.In[0].At, []int{rows, channels, pixels}, 0b101)
}

// Launch runs the operator on a GPU.
func (s Sum) Launch(c *Launch) error {
	return cuda.Reduce(c.On, cuda.Sum, c.Out.At, c.In[0].At, c.In[0].Shape, s.Axes.bits(c.In[0].Shape))
}

// Launch runs the operator on a GPU.
func (m Max) Launch(c *Launch) error {
	return cuda.Reduce(c.On, cuda.Max, c.Out.At, c.In[0].At, c.In[0].Shape, m.Axes.bits(c.In[0].Shape))
}

func (m maxGradient) Launch(c *Launch) error {
	return cuda.MaxGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, c.In[0].Shape, m.Axes.bits(c.In[0].Shape))
}

// bits returns a bit mask of the reduced axes. An empty list selects all axes.
func (d Dims) bits(s Shape) (axes uint) {
	for i := range s {
		if d.n == 0 || d.Has(i) {
			axes |= 1 << i
		}
	}
	return axes
}
