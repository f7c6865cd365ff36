package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (Tanh) Launch(c *Launch) error { return c.each(cuda.Tanh) }

// Launch runs the operator on a GPU.
func (Sigmoid) Launch(c *Launch) error { return c.each(cuda.Sigmoid) }

// Launch runs the operator on a GPU.
func (SiLU) Launch(c *Launch) error { return c.each(cuda.SiLU) }

// Launch runs the operator on a GPU.
func (g GELU) Launch(c *Launch) error {
	if g.Tanh {
		return c.each(cuda.GELUTanh)
	}
	return c.each(cuda.GELU)
}

var activationsOnGPU = map[activation]cuda.Function{
	ofTanh: cuda.Tanh, ofSigmoid: cuda.Sigmoid, ofSiLU: cuda.SiLU, ofGELU: cuda.GELU, ofGELUTanh: cuda.GELUTanh,
}

func (a activationGradient) Launch(c *Launch) error {
	of := c.In[1].At // the activation's input or its output, whichever the kernel needs
	return cuda.MapGradient(c.On, activationsOnGPU[a.Of], c.Out.At, c.In[0].At, of, of, c.Out.Shape.Size())
}

// Launch runs the operator on a GPU.
func (ReLU) Launch(c *Launch) error { return c.each(cuda.ReLU) }

// Launch runs the operator on a GPU.
func (ReLUGradient) Launch(c *Launch) error {
	return cuda.MapGradient(c.On, cuda.ReLU, c.Out.At, c.In[1].At, 0, c.In[0].At, c.Out.Shape.Size())
}
