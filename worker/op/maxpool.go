package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// MaxPool2D applies 2D max pooling to an operand of shape batch × channels × height × width. Ties go to the first
// element, and NaN counts as the maximum.
type MaxPool2D struct {
	Kernel  [2]int // height, width
	Stride  [2]int // 0 means the kernel size
	Padding [2]int // padding is never selected
}

func (p MaxPool2D) window() window { return newWindow(p.Kernel, p.Stride, p.Padding) }

// maxPixels is the largest image that MaxPool2D accepts. It saves the indices of the maxima as float32, which is
// exact up to 2²⁴.
const maxPixels = 1 << 24

// Shape returns the result's shape: batch × channels × output height × output width.
func (p MaxPool2D) Shape(in []Shape) (Shape, error) {
	s, err := p.window().shape("max pool", in)
	if err == nil && in[0][2]*in[0][3] > maxPixels {
		return nil, fmt.Errorf("max pool of %v: images of more than %d pixels can't be pooled", in[0], maxPixels)
	}
	return s, err
}

// Saved returns the number of values that Run saves for the backward pass: the index of each window's maximum.
func (p MaxPool2D) Saved(in []Shape) int {
	s, err := p.Shape(in)
	if err != nil {
		return 0
	}
	return s.Size()
}

// Backward routes each gradient to the index of its maximum.
func (p MaxPool2D) Backward(in []Shape) Backward {
	return Backward{[]Step{{maxPoolGradient{p, in[0][2], in[0][3]}, []Ref{Result, Given}}}, []int{0}}
}

// Run computes the maxima. It reads x once if the windows don't overlap.
func (p MaxPool2D) Run(c *Call) {
	parallel.For(c.Out.Shape[0]*c.Out.Shape[1], c.passes(8), bind(p, c), func(c bound[MaxPool2D], _ *parallel.Thread, lo, hi int) {
		w := c.op.window()
		height, width := c.In[0].Shape[2], c.In[0].Shape[3]
		h, across := c.Out.Shape[2], c.Out.Shape[3]
		x, out, saved := c.In[0].Data[lo*height*width:], c.Out.Data[lo*h*across:], c.Saved[lo*h*across:]
		for range hi - lo {
			if w.is2x2() {
				vec.MaxPool2x2(out, saved, x, height, width)
			} else {
				w.max(x[:height*width], out, saved, height, width, h, across)
			}
			x, out, saved = x[height*width:], out[h*across:], saved[h*across:]
		}
	})
}

// max applies max pooling to one channel of one sample. It writes the maxima to out and their indices to saved.
func (w window) max(x, out, saved []float32, height, width, h, across int) {
	for i := range h {
		y0, y1 := w.span(0, i, height)
		for j := range across {
			x0, x1 := w.span(1, j, width)
			place := y0*width + x0
			top := x[place]
			for y := y0; y < y1; y++ {
				for at := y*width + x0; at < y*width+x1; at++ {
					if v := x[at]; v > top || v != v && top == top {
						top, place = v, at
					}
				}
			}
			out[i*across+j], saved[i*across+j] = top, float32(place)
		}
	}
}

// maxPoolGradient is the gradient of MaxPool2D for an input of height h and width w.
type maxPoolGradient struct {
	of   MaxPool2D
	h, w int
}

func (o maxPoolGradient) Shape(in []Shape) (Shape, error) {
	return Shape{in[0][0], in[0][1], o.h, o.w}, nil
}

func (maxPoolGradient) Backward(in []Shape) Backward { return constant(in) }

func (maxPoolGradient) Run(c *Call) {
	parallel.For(c.Out.Shape[0]*c.Out.Shape[1], c.passes(8), c, func(c *Call, _ *parallel.Thread, lo, hi int) {
		_, _, n := planes(c.In[1].Shape)
		_, _, pixels := planes(c.Out.Shape)
		for k := lo; k < hi; k++ {
			out, g := c.Out.Data[k*pixels:][:pixels], c.In[1].Data[k*n:]
			clear(out)
			for i, place := range c.Saved[k*n:][:n] {
				out[int(place)] += g[i]
			}
		}
	})
}
