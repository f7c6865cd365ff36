package op

import "fmt"

// Gather selects slices of x along Axis, like torch.index_select. The second operand lists their indices.
type Gather struct{ Axis int }

// Shape returns the result's shape: that of the first operand, with the number of indices as the size of Axis.
func (g Gather) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 || g.Axis < 0 || g.Axis >= len(in[0]) {
		return nil, fmt.Errorf("gather of %v along axis %d: want a tensor that has this axis, and a list of indices", in, g.Axis)
	}
	return resized(in[0], g.Axis, in[1].Size()), nil
}

// Backward adds each slice of the gradient at the index that it was gathered from.
func (g Gather) Backward(in []Shape) Backward {
	return Backward{[]Step{{Scatter{g.Axis, in[0][g.Axis]}, []Ref{Given, 1}}}, []int{0, None}}
}

// Run copies the selected slices.
func (g Gather) Run(c *Call) {
	x, size := c.In[0].Data, c.In[0].Shape[g.Axis]
	inner := c.In[0].Shape[g.Axis+1:].Size()
	for out := c.Out.Data; len(out) > 0; x = x[size*inner:] {
		for _, k := range c.In[1].Data {
			at := position(k, size) * inner
			copy(out[:inner], x[at:at+inner])
			out = out[inner:]
		}
	}
}

// Scatter is the adjoint of Gather. It adds the slices of x into a zero tensor whose Axis has length Size, at the
// indices that the second operand lists.
type Scatter struct{ Axis, Size int }

// Shape returns the result's shape: that of the first operand, with Size as the size of Axis.
func (s Scatter) Shape(in []Shape) (Shape, error) {
	if len(in) != 2 || s.Axis < 0 || s.Axis >= len(in[0]) || in[0][s.Axis] != in[1].Size() {
		return nil, fmt.Errorf("scatter of %v along axis %d: want a tensor and one index per slice", in, s.Axis)
	}
	return resized(in[0], s.Axis, s.Size), nil
}

// Backward gathers the gradient at the same indices.
func (s Scatter) Backward([]Shape) Backward {
	return Backward{[]Step{{Gather{s.Axis}, []Ref{Given, 1}}}, []int{0, None}}
}

// Run zeroes the result, and then adds each slice of the first operand to it at the index that the second operand
// gives.
func (s Scatter) Run(c *Call) {
	inner := c.In[0].Shape[s.Axis+1:].Size()
	out := c.Out.Data
	clear(out)
	for x := c.In[0].Data; len(x) > 0; out = out[s.Size*inner:] {
		for _, k := range c.In[1].Data {
			at := position(k, s.Size) * inner
			part := out[at : at+inner]
			for i, v := range x[:inner] {
				part[i] += v
			}
			x = x[inner:]
		}
	}
}

// IndexError is the value with which operators panic when an operand holds an invalid index.
type IndexError struct {
	what string
	size int
}

// Unknown returns an IndexError with the given message. Operators panic with it when a lookup table does not
// contain an input value.
func Unknown(what string) *IndexError { return &IndexError{what: what} }

func (e *IndexError) Error() string {
	if e.size == 0 {
		return e.what
	}
	return fmt.Sprintf("%s: want an integer from 0 to %d", e.what, e.size-1)
}

// Position converts k to an index into n elements. A negative k counts from the end. Position panics with an
// IndexError if k is out of range.
func Position(k int64, n int) int {
	at := k
	if k < 0 {
		at += int64(n)
	}
	if at < 0 || at >= int64(n) {
		panic(&IndexError{fmt.Sprintf("index %d", k), n})
	}
	return int(at)
}

// position converts a float32 tensor element to an index into n elements. It panics with an IndexError if k is
// invalid.
func position(k float32, n int) int {
	i := int(k)
	if float32(i) != k || i < 0 || i >= n {
		panic(&IndexError{fmt.Sprintf("index %v", k), n})
	}
	return i
}
