// Package op defines the operators that a training step is made of: their shapes, their
// gradients as other operators, and what they compute on a CPU.
//
// It knows nothing of graphs. Package graph turns an operator into one of gorgonia's,
// package program strings operators into a step over planned memory, a device may have its
// own way to run them, and an exporter its own way to write them down. Numbers are float32,
// row after row; the first dimension of whatever depends on a batch is the rows.
package op

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Op is one operator with its attributes. It is a comparable value: two that are equal
// compute the same of the same operands.
type Op interface {
	// Shape is the shape of the result, or what is wrong with the operands.
	Shape(in []Shape) (Shape, error)
	// Backward says how the gradients of the operands are computed.
	Backward(in []Shape) Backward
	// Run computes the result: all of c.Out, whatever it held before. It keeps nothing of c.
	Run(c *Call)
}

// Saver is an Op that leaves more than its result to its gradient: the places of maxima,
// a row's statistics.
type Saver interface {
	Op
	// Saved is how many numbers that takes.
	Saved(in []Shape) int
}

// InPlace is an Op whose result may lie in the memory of its first operand, where nobody
// else needs that.
type InPlace interface {
	Op
	InPlace()
}

// Alias is an Op whose result is its first operand in another shape. A program gives both
// one memory and runs nothing.
type Alias interface {
	Op
	Alias()
}

// Random is an Op whose result hangs from Call.Draw, so that it is not always the same.
type Random interface {
	Op
	Random()
}

// Sparse is an Op whose result stands for a table's gradient, which is zero but for a few rows:
// rows × 1 + n, each of them the number of a row of the table, then what is to be added there.
// A number may come more than once.
type Sparse interface {
	Op
	Sparse()
}

// Bounded is an Op that can tell by its operands that its result is finite, which is sooner done
// than to read a larger result.
type Bounded interface {
	Op
	// Finite reports after Run whether c.Out is sure to hold neither a NaN nor an infinity. False
	// says nothing.
	Finite(c *Call) bool
}

// Call is what a Run works on.
type Call struct {
	In    []View
	Out   View
	Saved []float32  // for the gradient; where an operand is the result of a Saver, what that has left
	Work  *Workspace // for what is needed only while Run runs
	Draw  Draw
}

// View is a tensor in somebody else's memory.
type View struct {
	Shape Shape
	Data  []float32
}

// Shape is the sizes of a tensor's dimensions.
type Shape []int

// Size is the number of elements.
func (s Shape) Size() int {
	n := 1
	for _, d := range s {
		n *= d
	}
	return n
}

// By is s as people write it: 1×28×28.
func (s Shape) By() string {
	sizes := make([]string, len(s))
	for i, d := range s {
		sizes[i] = strconv.Itoa(d)
	}
	return strings.Join(sizes, "×")
}

// Equal reports whether s and t are the same.
func (s Shape) Equal(t Shape) bool { return slices.Equal(s, t) }

// Backward is how the gradients of an operator's operands are computed: other operators,
// one after the other. What no gradient in use needs is not run.
type Backward struct {
	Steps []Step
	Of    []int // for each operand, which of Steps makes its gradient, or None or Same
}

const (
	// None marks an operand that has no gradient.
	None = -1
	// Same marks an operand whose gradient is the result's own.
	Same = -2
)

// Step is an operator of the backward pass and what it is applied to.
type Step struct {
	Op Op
	To []Ref
}

// Ref names what a step is applied to: operand i of the forward operator is Ref(i).
type Ref int

const (
	// Result is what the forward operator has computed.
	Result Ref = -1
	// Given is the gradient of the result.
	Given Ref = -2
)

// Earlier is what step i of the same Backward has computed.
func Earlier(i int) Ref { return Ref(-3 - i) }

// Step is the i of Earlier(i).
func (r Ref) Step() (i int, ok bool) { return int(-3 - r), r <= -3 }

// Draw is what a step hangs from beside its operands. Random bits belong to a sample, wherever
// it is computed: they are keyed by seed, epoch, sample and the layer's own name.
type Draw struct {
	Train   bool // not in evaluation, where nothing is random
	Seed    uint64
	Epoch   int
	Samples []int // of the rows; rows beyond are padding, all where a rank has none; nil means nobody has said
	// Sum adds up numbers over all ranks, in place; nil where there is one.
	Sum func(x []float32) error
	// SumParts adds up numbers over the parts of a divided model, in place, in evaluation too.
	SumParts func(x []float32) error
	// Ended says why the step is of no use any more, if so. The processor asks between operators. It may be nil.
	Ended func() error
}

// Name tells operators apart, attributes included.
func Name(o Op) string { return fmt.Sprintf("%T%+v", o, o) }

// Run applies o to in, in fresh memory: for tests and for what runs once.
func Run(o Op, in ...View) (View, error) {
	shapes := make([]Shape, len(in))
	for i, v := range in {
		shapes[i] = v.Shape
	}
	s, err := o.Shape(shapes)
	if err != nil {
		return View{}, err
	}
	c := Call{In: in, Out: View{s, make([]float32, s.Size())}, Work: new(Workspace)}
	if saver, ok := o.(Saver); ok {
		c.Saved = make([]float32, saver.Saved(shapes))
	}
	o.Run(&c)
	return c.Out, nil
}
