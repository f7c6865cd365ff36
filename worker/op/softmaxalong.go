package op

import (
	"fmt"
	"math"
)

// SoftmaxAlong computes the softmax along any axis, or the log-softmax if Log is set.
type SoftmaxAlong struct {
	Axis int
	Log  bool
}

// Shape returns the result's shape, which is that of the first operand.
func (s SoftmaxAlong) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || s.Axis < 0 || s.Axis >= len(in[0]) {
		return nil, fmt.Errorf("softmax of %v along axis %d: want one operand that has this axis", in, s.Axis)
	}
	return in[0], nil
}

// Backward returns the gradient computation, which reads the forward result but not the input.
func (s SoftmaxAlong) Backward([]Shape) Backward {
	return Backward{[]Step{{softmaxAlongGradient(s), []Ref{Result, Given}}}, []int{0}}
}

// Run computes the softmax or log-softmax on the CPU, in three passes over the operand.
func (s SoftmaxAlong) Run(c *Call) {
	n, inner := c.In[0].Shape[s.Axis], c.In[0].Shape[s.Axis+1:].Size()
	lines(len(c.Out.Data), n, inner, func(at int) {
		x, out := c.In[0].Data[at:], c.Out.Data[at:]
		top := float32(math.Inf(-1))
		for i := range n {
			top = max(top, x[i*inner])
		}
		var sum float64
		for i := range n {
			e := math.Exp(float64(x[i*inner] - top))
			sum += e
			out[i*inner] = float32(e)
		}
		if s.Log {
			log := math.Log(sum)
			for i := range n {
				out[i*inner] = float32(float64(x[i*inner]-top) - log)
			}
			return
		}
		scale := float32(1 / sum)
		for i := range n {
			out[i*inner] *= scale
		}
	})
}

// softmaxAlongGradient computes y·(g - Σ g·y), or g - exp(y)·Σ g for the log-softmax. Its operands are the forward
// result y and its gradient g.
type softmaxAlongGradient struct {
	Axis int
	Log  bool
}

func (softmaxAlongGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (softmaxAlongGradient) Backward(in []Shape) Backward { return constant(in) }

func (s softmaxAlongGradient) Run(c *Call) {
	n, inner := c.In[0].Shape[s.Axis], c.In[0].Shape[s.Axis+1:].Size()
	lines(len(c.Out.Data), n, inner, func(at int) {
		y, g, out := c.In[0].Data[at:], c.In[1].Data[at:], c.Out.Data[at:]
		var sum float64
		for i := range n {
			if s.Log {
				sum += float64(g[i*inner])
				continue
			}
			sum += float64(g[i*inner]) * float64(y[i*inner])
		}
		for i := range n {
			if s.Log {
				out[i*inner] = g[i*inner] - float32(math.Exp(float64(y[i*inner]))*sum)
				continue
			}
			out[i*inner] = y[i*inner] * (g[i*inner] - float32(sum))
		}
	})
}

// lines calls f with the offset of each vector along one axis of a tensor with total elements. The axis has size n
// and stride inner.
func lines(total, n, inner int, f func(at int)) {
	for outer := 0; outer < total; outer += n * inner {
		for i := range inner {
			f(outer + i)
		}
	}
}
