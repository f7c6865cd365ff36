package op

import "fmt"

// Slice is the part of x from Start to before End along an axis, every Step-th of it.
type Slice struct{ Axis, Start, End, Step int }

// Shape is shorter along the axis.
func (s Slice) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || s.Axis < 0 || s.Axis >= len(in[0]) {
		return nil, fmt.Errorf("slice of %v along axis %d: there is none", in, s.Axis)
	}
	if s.Step < 1 || s.Start < 0 || s.Start >= s.End || s.End > in[0][s.Axis] {
		return nil, fmt.Errorf("slice of %v along axis %d: %d to %d by %d is no part of it", in[0], s.Axis, s.Start, s.End, s.Step)
	}
	return resized(in[0], s.Axis, (s.End-s.Start+s.Step-1)/s.Step), nil
}

// Backward puts the gradient where the part was.
func (s Slice) Backward(in []Shape) Backward {
	return Backward{[]Step{{Insert{s, in[0][s.Axis]}, []Ref{Given}}}, []int{0}}
}

// Run copies the part.
func (s Slice) Run(c *Call) {
	size := alongAxis(c.In[0].Shape, s.Axis)
	first, count, run, stride := s.runs(c.Out.Shape)
	x, out := c.In[0].Data, c.Out.Data
	for ; len(out) > 0; x = x[size:] {
		for k := range count {
			copy(out[:run], x[first+k*stride:])
			out = out[run:]
		}
	}
}

// runs describes a part of the given shape as contiguous runs of the whole, for one index in front of the axis.
func (s Slice) runs(part Shape) (first, count, run, stride int) {
	count, inner := part[s.Axis], part[s.Axis+1:].Size()
	if s.Step == 1 {
		return s.Start * inner, 1, count * inner, 0
	}
	return s.Start * inner, count, inner, s.Step * inner
}

// Insert is x as a part of zeros: Slice backwards, where the axis has Size.
type Insert struct {
	At   Slice
	Size int
}

// Shape is longer along the axis.
func (i Insert) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || i.At.Axis < 0 || i.At.Axis >= len(in[0]) {
		return nil, fmt.Errorf("insert %v along axis %d: there is none", in, i.At.Axis)
	}
	out := resized(in[0], i.At.Axis, i.Size)
	if s, err := i.At.Shape([]Shape{out}); err != nil || !s.Equal(in[0]) {
		return nil, fmt.Errorf("insert %v along axis %d at %d to %d by %d of %d: sizes differ", in[0], i.At.Axis, i.At.Start, i.At.End, i.At.Step, i.Size)
	}
	return out, nil
}

// Backward takes the part out again.
func (i Insert) Backward([]Shape) Backward { return Backward{[]Step{{i.At, []Ref{Given}}}, []int{0}} }

// Run clears and copies.
func (i Insert) Run(c *Call) {
	size := alongAxis(c.Out.Shape, i.At.Axis)
	first, count, run, stride := i.At.runs(c.In[0].Shape)
	x, out := c.In[0].Data, c.Out.Data
	clear(out)
	for ; len(x) > 0; out = out[size:] {
		for k := range count {
			copy(out[first+k*stride:], x[:run])
			x = x[run:]
		}
	}
}

// Concat is its operands one after the other along an axis.
type Concat struct{ Axis int }

// Shape is as long as all of them.
func (k Concat) Shape(in []Shape) (Shape, error) {
	if len(in) == 0 || k.Axis < 0 || k.Axis >= len(in[0]) {
		return nil, fmt.Errorf("concatenation of %v along axis %d: there is none", in, k.Axis)
	}
	var size int
	for _, s := range in {
		if len(s) != len(in[0]) || !resized(s, k.Axis, 1).Equal(resized(in[0], k.Axis, 1)) {
			return nil, fmt.Errorf("concatenation of %v along axis %d: other sizes differ", in, k.Axis)
		}
		size += s[k.Axis]
	}
	return resized(in[0], k.Axis, size), nil
}

// Backward takes the gradient apart.
func (k Concat) Backward(in []Shape) Backward {
	var b Backward
	var at int
	for i, s := range in {
		b.Steps = append(b.Steps, Step{Slice{k.Axis, at, at + s[k.Axis], 1}, []Ref{Given}})
		b.Of = append(b.Of, i)
		at += s[k.Axis]
	}
	return b
}

// Run copies all.
func (k Concat) Run(c *Call) {
	size := alongAxis(c.Out.Shape, k.Axis)
	var at int
	for _, v := range c.In {
		n := alongAxis(v.Shape, k.Axis)
		for x, out := v.Data, c.Out.Data[at:]; len(x) > 0; x = x[n:] {
			copy(out, x[:n])
			if len(x) > n {
				out = out[size:]
			}
		}
		at += n
	}
}

// resized is s with another size along the axis.
func resized(s Shape, axis, size int) Shape {
	out := append(Shape{}, s...)
	out[axis] = size
	return out
}

// alongAxis is how many numbers lie between two steps before the axis.
func alongAxis(s Shape, axis int) int { return s[axis:].Size() }
