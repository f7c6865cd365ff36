package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launch runs the operator on a GPU.
func (p MaxPool2D) Launch(c *Launch) error {
	return cuda.MaxPool(c.On, c.Out.At, c.Saved, c.In[0].At, p.window().over(c.In[0].Shape, c.Out.Shape))
}

func (o maxPoolGradient) Launch(c *Launch) error {
	return cuda.MaxPoolGradient(c.On, c.Out.At, c.Saved, c.In[1].At, o.of.window().over(c.Out.Shape, c.In[1].Shape))
}

// Launch runs the operator on a GPU.
func (p AvgPool2D) Launch(c *Launch) error {
	return cuda.AvgPool(c.On, c.Out.At, c.In[0].At, p.window().over(c.In[0].Shape, c.Out.Shape))
}

func (o avgPoolGradient) Launch(c *Launch) error {
	return cuda.AvgPoolGradient(c.On, c.Out.At, c.In[0].At, o.window().over(c.Out.Shape, c.In[0].Shape))
}

// over returns the pooling window in the form that the CUDA kernels take, for the given input and output shapes.
func (w window) over(images, places Shape) cuda.Window {
	return cuda.Window{
		Planes: images[0] * images[1], H: images[2], W: images[3], OutH: places[2], OutW: places[3],
		Kernel: w.kernel, Stride: w.stride, Padding: w.padding,
	}
}

// Launch runs the operator on a GPU.
func (GlobalAvgPool2D) Launch(c *Launch) error {
	rows, channels, pixels := planes(c.In[0].Shape)
	return cuda.Reduce(c.On, cuda.Mean, c.Out.At, c.In[0].At, []int{rows * channels, pixels}, 0b10)
}

func (o globalAvgGradient) Launch(c *Launch) error {
	planes, pixels := c.In[0].Shape.Size(), o.h*o.w
	if err := cuda.Arrange(c.On, c.Out.At, c.In[0].At, cuda.Axis{Size: planes, To: pixels, From: 1}, cuda.Axis{Size: pixels, To: 1}); err != nil {
		return err
	}
	return cuda.Scale(c.On, c.Out.At, c.Out.At, 1/float32(pixels), planes*pixels)
}
