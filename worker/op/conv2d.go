package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/conv"
)

// Conv2D is a 2D convolution as in PyTorch (strictly, a cross-correlation). Its operands are the input x of shape
// batch × channels × height × width, the filters w of shape out × channels/groups × height × width, and optionally
// a bias b of length out. The bias and the ReLU are fused into the kernel.
type Conv2D struct {
	Stride   [2]int // vertical, horizontal; 0 means 1
	Padding  [2]int // zero padding on both sides
	Dilation [2]int // 0 means 1
	Groups   int    // 0 means 1
	Bias     bool   // the third operand is a bias
	ReLU     bool
}

// Shape returns the result's shape: batch × output channels × output height × output width.
func (c Conv2D) Shape(in []Shape) (Shape, error) {
	operands := 2
	if c.Bias {
		operands++
	}
	if len(in) != operands {
		return nil, fmt.Errorf("convolution: %d operands, want %d", len(in), operands)
	}
	if len(in[0]) != 4 || len(in[1]) != 4 {
		return nil, fmt.Errorf("convolution of %v: want rows × channels × height × width and out × channels × height × width", in)
	}
	s := c.of(in[0], in[1])
	if err := s.Check(); err != nil {
		return nil, err
	}
	if in[1][1] != s.In/s.Groups || c.Bias && (len(in[2]) != 1 || in[2][0] != s.Out) {
		return nil, fmt.Errorf("convolution of %v: want filters of %d channels, and a bias of %d", in, s.In/s.Groups, s.Out)
	}
	return Shape{s.Batch, s.Out, s.OutH(), s.OutW()}, nil
}

// Backward returns the gradient computation: one convolution each for the input and the filters, and a per-channel
// sum for the bias.
func (c Conv2D) Backward(in []Shape) Backward {
	var b Backward
	grad := Given
	if c.ReLU {
		b.Steps = append(b.Steps, Step{ReLUGradient{}, []Ref{Result, Given}})
		grad = Earlier(0)
	}
	at := len(b.Steps)
	attributes := Conv2D{Stride: c.Stride, Padding: c.Padding, Dilation: c.Dilation, Groups: c.Groups}
	b.Steps = append(b.Steps,
		Step{convGradX{attributes, in[0][2], in[0][3]}, []Ref{grad, 1}},
		Step{convGradW{attributes, in[1][2], in[1][3]}, []Ref{0, grad}})
	b.Of = []int{at, at + 1}
	if c.Bias {
		b.Steps = append(b.Steps, Step{SumChannels{}, []Ref{grad}})
		b.Of = append(b.Of, at+2)
	}
	return b
}

// Run computes the convolution.
func (c Conv2D) Run(call *Call) {
	x, w := call.In[0], call.In[1]
	var bias []float32
	if c.Bias {
		bias = call.In[2].Data
	}
	conv.Forward(&call.Work.Convolution, c.of(x.Shape, w.Shape), x.Data, w.Data, bias, c.ReLU, call.Out.Data)
}

// of returns the conv.Shape that describes this convolution to the kernels, for an input of shape x and filters of
// shape w.
func (c Conv2D) of(x, w Shape) conv.Shape {
	s := conv.Shape{
		Batch: x[0], In: x[1], Out: w[0], H: x[2], W: x[3], KH: w[2], KW: w[3],
		Stride: c.Stride, Padding: c.Padding, Dilation: c.Dilation, Groups: c.Groups,
	}
	for _, d := range []*int{&s.Stride[0], &s.Stride[1], &s.Dilation[0], &s.Dilation[1], &s.Groups} {
		if *d == 0 {
			*d = 1
		}
	}
	return s
}

// convGradX computes the gradient of an h × w input from the output gradient and the filters.
type convGradX struct {
	Conv2D
	h, w int
}

func (o convGradX) Shape(in []Shape) (Shape, error) {
	g, w := in[0], in[1]
	return Shape{g[0], w[1] * max(1, o.Groups), o.h, o.w}, nil
}

func (convGradX) Backward(in []Shape) Backward { return constant(in) }

func (o convGradX) Run(c *Call) {
	conv.GradientX(&c.Work.Convolution, o.of(c.Out.Shape, c.In[1].Shape), c.In[0].Data, c.In[1].Data, c.Out.Data)
}

// convGradW computes the gradient of h × w filters from the input and the output gradient.
type convGradW struct {
	Conv2D
	h, w int
}

func (o convGradW) Shape(in []Shape) (Shape, error) {
	x, g := in[0], in[1]
	return Shape{g[1], x[1] / max(1, o.Groups), o.h, o.w}, nil
}

func (convGradW) Backward(in []Shape) Backward { return constant(in) }

func (o convGradW) Run(c *Call) {
	conv.GradientFilter(&c.Work.Convolution, o.of(c.In[0].Shape, c.Out.Shape), c.In[0].Data, c.In[1].Data, c.Out.Data)
}
