package op

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Sum adds up the numbers along some axes, or all where none is listed. The axes go, unless
// Keep leaves them with a size of 1.
type Sum struct {
	Axes Dims
	Keep bool
}

// Shape leaves the axes out.
func (s Sum) Shape(in []Shape) (Shape, error) { return reduced("sum", s.Axes, s.Keep, in) }

// Backward repeats the gradient along the axes.
func (s Sum) Backward(in []Shape) Backward {
	kept, _ := reduced("sum", s.Axes, true, in)
	return Backward{[]Step{
		{Reshape{DimsOf(kept...)}, []Ref{Given}},
		{Broadcast{DimsOf(in[0]...)}, []Ref{Earlier(0)}},
	}, []int{1}}
}

// Run goes over x once.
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

// Max is the largest number along some axes, or of all where none is listed.
type Max struct {
	Axes Dims
	Keep bool
}

// Shape leaves the axes out.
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

// Run goes over x once.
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

// maxGradient is the third operand where the first is equal to the second, its maxima.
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

// Broadcast repeats x along the axes where its size is 1 and To's isn't.
type Broadcast struct{ To Dims }

// Shape is To.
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

// Backward sums along those axes.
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

// Run goes over the result once.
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
			for k := range row {
				row[k] = x[j]
			}
		case 1:
			copy(row, x[j:])
		default:
			for k := range row {
				row[k] = x[j+k*stepX]
			}
		}
	})
}

// reduced is the shape without the axes.
func reduced(name string, axes Dims, keep bool, in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) > most {
		return nil, fmt.Errorf("%s of %v: want one operand of at most %d dimensions", name, in, most)
	}
	for _, axis := range axes.List() {
		if axis < 0 || axis >= len(in[0]) {
			return nil, fmt.Errorf("%s of %v along axis %d: it has %d", name, in[0], axis, len(in[0]))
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

// reduction goes over a tensor of shape s, and over its reduction.
func reduction(s Shape, axes Dims) walk {
	var w walk
	strides := stridesOf(s)
	var kept [most]int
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
