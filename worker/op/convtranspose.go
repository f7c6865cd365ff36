package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/conv"
)

// ConvTranspose2D is a transposed 2D convolution, the gradient of Conv2D with respect to its input. It maps x, of
// shape batch × in × height × width, to an image of size Height × Width. Convolving that image with the same
// filters must give the size of x. The filters have shape in × out/groups × height × width.
type ConvTranspose2D struct {
	Stride, Padding, Dilation [2]int
	Groups                    int
	Height, Width             int
}

func (o ConvTranspose2D) conv() Conv2D {
	return Conv2D{Stride: o.Stride, Padding: o.Padding, Dilation: o.Dilation, Groups: o.Groups}
}

// Shape returns the result's shape: batch × output channels × Height × Width.
func (o ConvTranspose2D) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 || len(in[0]) != 4 || len(in[1]) != 4 {
		return nil, fmt.Errorf("transposed convolution of %v: want rows × channels × height × width and in × out × height × width", in)
	}
	out := Shape{in[0][0], in[1][1] * max(o.Groups, 1), o.Height, o.Width}
	back, err := o.conv().Shape([]Shape{out, in[1]})
	if err != nil {
		return nil, fmt.Errorf("transposed %w", err)
	}
	if !back.Equal(in[0]) {
		return nil, fmt.Errorf("transposed convolution of %v to %d × %d: the corresponding convolution would have shape %v", in, o.Height, o.Width, back)
	}
	return out, nil
}

// Backward returns the gradient computation: a convolution for the input, and that convolution's filter gradient
// for the filters.
func (o ConvTranspose2D) Backward(in []Shape) Backward {
	return Backward{[]Step{
		{o.conv(), []Ref{Given, 1}},
		{convGradW{o.conv(), in[1][2], in[1][3]}, []Ref{Given, 0}},
	}, []int{0, 1}}
}

// Run computes the transposed convolution.
func (o ConvTranspose2D) Run(c *Call) {
	s := o.conv().of(c.Out.Shape, c.In[1].Shape)
	conv.GradientX(&c.Work.Convolution, s, c.In[0].Data, c.In[1].Data, c.Out.Data)
}
