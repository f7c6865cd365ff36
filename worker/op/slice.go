package op

import "fmt"

// Slice selects x[Start:End:Step] along Axis.
type Slice struct{ Axis, Start, End, Step int }

// Shape returns the shape of the slice.
func (s Slice) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || s.Axis < 0 || s.Axis >= len(in[0]) {
		return nil, fmt.Errorf("slice of %v along axis %d: no such axis", in, s.Axis)
	}
	if s.Step < 1 || s.Start < 0 || s.Start >= s.End || s.End > in[0][s.Axis] {
		return nil, fmt.Errorf("slice of %v along axis %d: %d to %d by %d is not a valid range", in[0], s.Axis, s.Start, s.End, s.Step)
	}
	return resized(in[0], s.Axis, (s.End-s.Start+s.Step-1)/s.Step), nil
}

// Backward inserts the gradient into a zero tensor with the operand's shape.
func (s Slice) Backward(in []Shape) Backward {
	return Backward{[]Step{{Insert{s, in[0][s.Axis]}, []Ref{Given}}}, []int{0}}
}

// Run copies the slice.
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

// runs describes a slice of the given shape as count contiguous ranges of the full tensor, for one index of the
// dimensions before the axis. The ranges start at offset first, have run elements each, and are stride apart.
func (s Slice) runs(part Shape) (first, count, run, stride int) {
	count, inner := part[s.Axis], part[s.Axis+1:].Size()
	if s.Step == 1 {
		return s.Start * inner, 1, count * inner, 0
	}
	return s.Start * inner, count, inner, s.Step * inner
}

// Insert is the adjoint of Slice. It places x at the slice At of a zero tensor whose axis has length Size.
type Insert struct {
	At   Slice
	Size int
}

// Shape returns the shape of the full tensor.
func (i Insert) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 || i.At.Axis < 0 || i.At.Axis >= len(in[0]) {
		return nil, fmt.Errorf("insert %v along axis %d: no such axis", in, i.At.Axis)
	}
	out := resized(in[0], i.At.Axis, i.Size)
	if s, err := i.At.Shape([]Shape{out}); err != nil || !s.Equal(in[0]) {
		return nil, fmt.Errorf("insert %v along axis %d at %d to %d by %d of %d: sizes differ", in[0], i.At.Axis, i.At.Start, i.At.End, i.At.Step, i.Size)
	}
	return out, nil
}

// Backward slices the gradient.
func (i Insert) Backward([]Shape) Backward { return Backward{[]Step{{i.At, []Ref{Given}}}, []int{0}} }

// Run zeroes the result and copies the operand into the slice.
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

// Concat concatenates its operands along Axis.
type Concat struct{ Axis int }

// Shape returns the operands' common shape, with their sizes along Axis added up.
func (k Concat) Shape(in []Shape) (Shape, error) {
	if len(in) == 0 || k.Axis < 0 || k.Axis >= len(in[0]) {
		return nil, fmt.Errorf("concatenation of %v along axis %d: no such axis", in, k.Axis)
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

// Backward splits the gradient into one slice per operand.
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

// Run copies the operands.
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

// resized returns a copy of s with the given size along axis.
func resized(s Shape, axis, size int) Shape {
	out := append(Shape{}, s...)
	out[axis] = size
	return out
}

// alongAxis returns the product of the sizes of dimension axis and all later dimensions.
func alongAxis(s Shape, axis int) int { return s[axis:].Size() }
