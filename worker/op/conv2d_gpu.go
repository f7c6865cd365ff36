package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (o Conv2D) Launch(c *Launch) error {
	var bias cuda.Pointer
	if o.Bias {
		bias = c.In[2].At
	}
	return cuda.Convolve(c.On, c.Out.At, c.In[0].At, c.In[1].At, bias, o.ReLU, o.of(c.In[0].Shape, c.In[1].Shape))
}

func (o convGradX) Launch(c *Launch) error {
	return cuda.ConvolveGradientX(c.On, c.Out.At, c.In[0].At, c.In[1].At, o.of(c.Out.Shape, c.In[1].Shape))
}

func (o convGradW) Launch(c *Launch) error {
	return cuda.ConvolveGradientFilter(c.On, c.Out.At, c.In[0].At, c.In[1].At, o.of(c.In[0].Shape, c.Out.Shape))
}

// Launch runs the operator on a GPU.
func (o ConvTranspose2D) Launch(c *Launch) error {
	return convGradX{o.conv(), o.Height, o.Width}.Launch(c)
}
