package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Sum sums over the given axes, or over all axes if Axes is empty. The reduced axes are removed, or kept with size
// 1 if Keep is set.
type Sum struct {
	Axes Dims
	Keep bool
}

// Shape returns the operand's shape with the reduced axes removed, or set to 1 if Keep is set.
func (s Sum) Shape(in []Shape) (Shape, error) { return reduced("sum", s.Axes, s.Keep, in) }

// Backward broadcasts the gradient along the reduced axes.
func (s Sum) Backward(in []Shape) Backward {
	kept, _ := reduced("sum", s.Axes, true, in)
	return Backward{[]Step{
		{Reshape{DimsOf(kept...)}, []Ref{Given}},
		{Broadcast{DimsOf(in[0]...)}, []Ref{Earlier(0)}},
	}, []int{1}}
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (s Sum) Run(c *Call) {
	out, x := c.Out.Data, c.In[0].Data
	clear(out)
	w := reduction(c.In[0].Shape, s.Axes)
	n, stepX, stepOut := w.inner()
	w.rows(func(i, j int) {
		switch {
		case stepX == 1 && stepOut == 0:
			out[j] += vec.Sum(x[i : i+n])
			return
		case stepX == 1 && stepOut == 1:
			vec.Add(out[j:j+n], out[j:], x[i:])
			return
		case stepOut == 0:
			var sum float64
			for range n {
				sum += float64(x[i])
				i += stepX
			}
			out[j] += float32(sum)
			return
		}
		for range n {
			out[j] += x[i]
			i, j = i+stepX, j+stepOut
		}
	})
}

// Max takes the maximum over the given axes, or over all axes if Axes is empty. The reduced axes are removed, or
// kept with size 1 if Keep is set.
type Max struct {
	Axes Dims
	Keep bool
}

// Shape returns the operand's shape with the reduced axes removed, or set to 1 if Keep is set.
func (m Max) Shape(in []Shape) (Shape, error) { return reduced("max", m.Axes, m.Keep, in) }

// Backward divides the gradient equally among the elements that equal the maximum.
func (m Max) Backward([]Shape) Backward {
	return Backward{[]Step{
		{Pairwise{F: "=="}, []Ref{Result, Result}}, // ones
		{maxGradient{m.Axes}, []Ref{0, Result, Earlier(0)}},
		{Sum(m), []Ref{Earlier(1)}}, // the number of maxima
		{Pairwise{F: "/"}, []Ref{Given, Earlier(2)}},
		{maxGradient{m.Axes}, []Ref{0, Result, Earlier(3)}},
	}, []int{4}}
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (m Max) Run(c *Call) {
	out, x := c.Out.Data, c.In[0].Data
	for i := range out {
		out[i] = float32(math.Inf(-1))
	}
	w := reduction(c.In[0].Shape, m.Axes)
	n, stepX, stepOut := w.inner()
	w.rows(func(i, j int) {
		for range n {
			out[j] = max(out[j], x[i])
			i, j = i+stepX, j+stepOut
		}
	})
}

// maxGradient takes the operands x, the maxima of x and a gradient. Its result is the gradient where x equals its
// maximum, and 0 elsewhere.
type maxGradient struct{ Axes Dims }

func (maxGradient) Shape(in []Shape) (Shape, error) { return in[0], nil }

func (maxGradient) Backward(in []Shape) Backward { return constant(in) }

func (m maxGradient) Run(c *Call) {
	out, x, top, given := c.Out.Data, c.In[0].Data, c.In[1].Data, c.In[2].Data
	w := reduction(c.In[0].Shape, m.Axes)
	n, stepX, stepOut := w.inner()
	w.rows(func(i, j int) {
		for range n {
			out[i] = 0
			if x[i] == top[j] {
				out[i] = given[j]
			}
			i, j = i+stepX, j+stepOut
		}
	})
}

// Broadcast expands x to the shape To, by repeating it along its axes of size 1.
type Broadcast struct{ To Dims }

// Shape returns the result's shape, b.To, or an error if the operand cannot be broadcast to it.
func (b Broadcast) Shape(in []Shape) (Shape, error) {
	to := Shape(b.To.List())
	if len(in) != 1 || len(in[0]) != len(to) {
		return nil, fmt.Errorf("broadcast of %v to %v: the number of dimensions differs", in, b.To)
	}
	for i, d := range in[0] {
		if d != to[i] && d != 1 {
			return nil, fmt.Errorf("broadcast of %v to %v: dimension %d is neither 1 nor %d", in[0], b.To, i, to[i])
		}
	}
	return to, nil
}

// Backward sums the gradient over the expanded axes.
func (b Broadcast) Backward(in []Shape) Backward {
	var axes []int
	for i, d := range in[0] {
		if d != b.To.at[i] {
			axes = append(axes, i)
		}
	}
	if axes == nil {
		return Backward{[]Step{{Copy{}, []Ref{Given}}}, []int{0}}
	}
	return Backward{[]Step{{Sum{Axes: DimsOf(axes...), Keep: true}, []Ref{Given}}}, []int{0}}
}

// Run computes the operator's result on the CPU, in one pass over the data.
func (b Broadcast) Run(c *Call) {
	out, x := c.Out.Data, c.In[0].Data
	var w walk
	strideOut, strideX := stridesOf(c.Out.Shape), stridesOf(c.In[0].Shape)
	for i, d := range c.Out.Shape {
		if c.In[0].Shape[i] == 1 {
			strideX[i] = 0
		}
		w.add(d, strideOut[i], strideX[i])
	}
	n, _, stepX := w.inner()
	w.rows(func(i, j int) {
		row := out[i : i+n]
		switch stepX {
		case 0:
			fill(row, x[j])
		case 1:
			copy(row, x[j:])
		default:
			for k := range row {
				row[k] = x[j+k*stepX]
			}
		}
	})
}

// fill sets every element of x to v. After the first few elements it doubles the filled prefix with copy, which is
// vectorized.
func fill(x []float32, v float32) {
	n := min(len(x), 32)
	for i := range x[:n] {
		x[i] = v
	}
	for n < len(x) {
		n += copy(x[n:], x[:n])
	}
}

// reduced returns the shape of a reduction over the given axes.
func reduced(name string, axes Dims, keep bool, in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) > maxDims {
		return nil, fmt.Errorf("%s of %v: want one operand of at most %d dimensions", name, in, maxDims)
	}
	for _, axis := range axes.List() {
		if axis < 0 || axis >= len(in[0]) {
			return nil, fmt.Errorf("%s of %v along axis %d: the operand has %d dimensions", name, in[0], axis, len(in[0]))
		}
	}
	out := Shape{}
	for i, d := range in[0] {
		switch {
		case axes.n > 0 && !axes.Has(i):
			out = append(out, d)
		case keep:
			out = append(out, 1)
		}
	}
	return out, nil
}

// reduction returns an iterator that visits a tensor of shape s in lockstep with the result of reducing it over the
// given axes.
func reduction(s Shape, axes Dims) walk {
	var w walk
	strides := stridesOf(s)
	var kept [maxDims]int
	step := 1
	for i := len(s) - 1; i >= 0; i-- {
		if axes.n > 0 && !axes.Has(i) {
			kept[i] = step
			step *= s[i]
		}
	}
	for i, d := range s {
		w.add(d, strides[i], kept[i])
	}
	return w
}
