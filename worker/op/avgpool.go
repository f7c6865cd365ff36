package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// AvgPool2D applies 2D average pooling to an operand of shape batch × channels × height × width. Padding counts as
// zeros in the average.
type AvgPool2D struct {
	Kernel  [2]int // height, width
	Stride  [2]int // 0 means the kernel size
	Padding [2]int
}

func (p AvgPool2D) window() window { return newWindow(p.Kernel, p.Stride, p.Padding) }

// Shape returns the result's shape: batch × channels × output height × output width.
func (p AvgPool2D) Shape(in []Shape) (Shape, error) { return p.window().shape("average pool", in) }

// Backward distributes each gradient evenly over its window.
func (p AvgPool2D) Backward(in []Shape) Backward {
	return Backward{[]Step{{avgPoolGradient{p, in[0][2], in[0][3]}, []Ref{Given}}}, []int{0}}
}

// Run averages one window at a time.
func (p AvgPool2D) Run(c *Call) {
	w := p.window()
	height, width := c.In[0].Shape[2], c.In[0].Shape[3]
	h, across := c.Out.Shape[2], c.Out.Shape[3]
	part := 1 / float32(p.Kernel[0]*p.Kernel[1])
	for x, out := c.In[0].Data, c.Out.Data; len(out) > 0; x, out = x[height*width:], out[h*across:] {
		for i := range h {
			y0, y1 := w.span(0, i, height)
			for j := range across {
				x0, x1 := w.span(1, j, width)
				var s float32
				for y := y0; y < y1; y++ {
					for _, v := range x[y*width+x0 : y*width+x1] {
						s += v
					}
				}
				out[i*across+j] = part * s
			}
		}
	}
}

// avgPoolGradient is the gradient of AvgPool2D for an input of height h and width w.
type avgPoolGradient struct {
	AvgPool2D
	h, w int
}

func (o avgPoolGradient) Shape(in []Shape) (Shape, error) {
	return Shape{in[0][0], in[0][1], o.h, o.w}, nil
}

func (avgPoolGradient) Backward(in []Shape) Backward { return constant(in) }

func (o avgPoolGradient) Run(c *Call) {
	w := o.window()
	h, across := c.In[0].Shape[2], c.In[0].Shape[3]
	part := 1 / float32(o.Kernel[0]*o.Kernel[1])
	clear(c.Out.Data)
	for g, out := c.In[0].Data, c.Out.Data; len(g) > 0; g, out = g[h*across:], out[o.h*o.w:] {
		for i := range h {
			y0, y1 := w.span(0, i, o.h)
			for j := range across {
				x0, x1 := w.span(1, j, o.w)
				v := part * g[i*across+j]
				for y := y0; y < y1; y++ {
					to := out[y*o.w+x0 : y*o.w+x1]
					for k := range to {
						to[k] += v
					}
				}
			}
		}
	}
}

// GlobalAvgPool2D averages each channel, so that batch × channels × height × width becomes batch × channels.
type GlobalAvgPool2D struct{}

// Shape returns the result's shape: batch × channels.
func (GlobalAvgPool2D) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) != 4 {
		return nil, fmt.Errorf("global average pool of %v: want one operand, rows × channels × height × width", in)
	}
	return Shape{in[0][0], in[0][1]}, nil
}

// Backward distributes each gradient evenly over its channel.
func (GlobalAvgPool2D) Backward(in []Shape) Backward {
	return Backward{[]Step{{globalAvgGradient{in[0][2], in[0][3]}, []Ref{Given}}}, []int{0}}
}

// Run computes the mean of each channel on the CPU.
func (GlobalAvgPool2D) Run(c *Call) {
	_, _, pixels := planes(c.In[0].Shape)
	x := c.In[0].Data
	for i := range c.Out.Data {
		c.Out.Data[i] = vec.Sum(x[:pixels]) / float32(pixels)
		x = x[pixels:]
	}
}

// globalAvgGradient is the gradient of GlobalAvgPool2D for an input of height h and width w.
type globalAvgGradient struct{ h, w int }

func (o globalAvgGradient) Shape(in []Shape) (Shape, error) {
	return Shape{in[0][0], in[0][1], o.h, o.w}, nil
}

func (globalAvgGradient) Backward(in []Shape) Backward { return constant(in) }

func (o globalAvgGradient) Run(c *Call) {
	pixels := o.h * o.w
	out := c.Out.Data
	for _, g := range c.In[0].Data {
		g /= float32(pixels)
		for i := range out[:pixels] {
			out[i] = g
		}
		out = out[pixels:]
	}
}
