package op

import (
	"fmt"
	"strings"
)

// maxDims is the maximum length of a Dims.
const maxDims = 8

// Dims is a list of up to 8 sizes or axes. Unlike a slice it is comparable, so it can be an attribute of an Op.
type Dims struct {
	n  int
	at [maxDims]int
}

// DimsOf returns a Dims with the given elements. It panics if there are more than 8.
func DimsOf(list ...int) Dims {
	if len(list) > maxDims {
		panic(fmt.Sprintf("%d dimensions: at most %d are supported", len(list), maxDims))
	}
	d := Dims{n: len(list)}
	copy(d.at[:], list)
	return d
}

// List returns the elements as a new slice.
func (d Dims) List() []int { return append([]int{}, d.at[:d.n]...) }

// String formats the list as in [2,3].
func (d Dims) String() string { return strings.ReplaceAll(fmt.Sprint(d.List()), " ", ",") }

// Has reports whether k is in the list.
func (d Dims) Has(k int) bool {
	for _, v := range d.at[:d.n] {
		if v == k {
			return true
		}
	}
	return false
}

// Reshape changes the shape of x to To. A 0 in To keeps the size of that dimension, and a single -1 is inferred
// from the number of elements. For example, DimsOf(0, -1) flattens each row.
type Reshape struct{ To Dims }

// Shape returns the result's shape: r.To, with its 0 and -1 entries resolved.
func (r Reshape) Shape(in []Shape) (Shape, error) {
	if len(in) != 1 {
		return nil, fmt.Errorf("reshape: %d operands, want 1", len(in))
	}
	to, open, known := Shape(r.To.List()), -1, 1
	for i, d := range to {
		switch {
		case d == 0 && i < len(in[0]):
			to[i] = in[0][i]
		case d == -1 && open < 0:
			open = i
			continue
		case d < 1:
			return nil, fmt.Errorf("reshape of %v to %v: dimension %d is %d", in[0], r.To, i, d)
		}
		known *= to[i]
	}
	if open >= 0 && known > 0 {
		to[open] = in[0].Size() / known
	}
	if to.Size() != in[0].Size() {
		return nil, fmt.Errorf("reshape of %v to %v: %d elements, not %d", in[0], r.To, in[0].Size(), to.Size())
	}
	return to, nil
}

// Backward reshapes the gradient to the operand's shape.
func (Reshape) Backward(in []Shape) Backward {
	return Backward{[]Step{{Reshape{DimsOf(in[0]...)}, []Ref{Given}}}, []int{0}}
}

// Alias marks that the result shares the operand's memory.
func (Reshape) Alias() {}

// InPlace marks that the result may reuse the operand's memory, for callers that do not support Alias.
func (Reshape) InPlace() {}

// Run copies the operand, for callers that cannot alias it.
func (Reshape) Run(c *Call) { copy(c.Out.Data, c.In[0].Data) }

// Copy is the identity operator, except that its result is in separate memory from its operand.
type Copy struct{}

// Shape returns the result's shape, which is that of the first operand.
func (Copy) Shape(in []Shape) (Shape, error) { return alike("copy", 1, in) }

// Backward copies the gradient.
func (Copy) Backward([]Shape) Backward { return Backward{[]Step{{Copy{}, []Ref{Given}}}, []int{0}} }

// Run copies the operand to the result.
func (Copy) Run(c *Call) { copy(c.Out.Data, c.In[0].Data) }
