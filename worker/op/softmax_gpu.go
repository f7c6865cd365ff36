package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (Softmax) Launch(c *Launch) error {
	return cuda.Softmax(c.On, c.Out.At, c.In[0].At, c.Out.rows(), false)
}

func (softmaxGradient) Launch(c *Launch) error {
	return cuda.SoftmaxGradient(c.On, c.Out.At, c.In[1].At, c.In[0].At, c.Out.rows(), false)
}

// Launch runs the operator on a GPU.
func (s SoftmaxAlong) Launch(c *Launch) error {
	return cuda.Softmax(c.On, c.Out.At, c.In[0].At, c.Out.lines(s.Axis), s.Log)
}

func (s softmaxAlongGradient) Launch(c *Launch) error {
	return cuda.SoftmaxGradient(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.Out.lines(s.Axis), s.Log)
}
