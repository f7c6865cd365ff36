package op

import (
	"github.com/gorun-ml/gorun/kernels/conv"
	"github.com/gorun-ml/gorun/kernels/cuda"
)

// Launch runs the operator on a GPU.
func (m Im2Col) Launch(c *Launch) error {
	return cuda.Im2Col(c.On, c.Out.At, c.In[0].At, m.convolution(c.In[0].Shape))
}

// Launch runs the operator on a GPU.
func (m Col2Im) Launch(c *Launch) error {
	return cuda.Col2Im(c.On, c.Out.At, c.In[0].At, m.Of.convolution(c.Out.Shape))
}

// convolution returns a convolution that reads the same patches of the images as m.
func (m Im2Col) convolution(images Shape) conv.Shape {
	filter := Shape{1, images[1], m.Kernel[0], m.Kernel[1]}
	return Conv2D{Stride: m.Stride, Padding: m.Pad, Dilation: m.Dilation}.of(images, filter)
}
