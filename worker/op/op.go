// Package op defines the tensor operators that a training step consists of. Each operator provides shape inference,
// its gradient in terms of other operators, and a CPU implementation. Many also have GPU kernels (see [Launcher]).
// To write a custom operator, implement [Op] and test it with package optest.
//
// Operators are independent of any graph representation. Package graph wraps them for gorgonia, package program
// compiles them into a step with planned memory, and devices and exporters may map them to their own
// implementations.
//
// Tensors are float32 in row-major order. The first dimension of any tensor that depends on the batch is the batch
// dimension, and a "row" is one sample. In the documentation of an operator, x is its first operand.
package op

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// An Op is an operator together with its attributes. It must be comparable, and equal values must compute the same
// result from the same operands.
type Op interface {
	// Shape returns the shape of the result, or an error if the operands' shapes are invalid.
	Shape(in []Shape) (Shape, error)
	// Backward returns the steps that compute the gradients of the operands.
	Backward(in []Shape) Backward
	// Run computes the result. It must overwrite all of c.Out, which is uninitialized, and must not retain c.
	Run(c *Call)
}

// A Saver is an Op that saves extra data for its backward pass, such as the indices of maxima or the statistics of
// each row.
type Saver interface {
	Op
	// Saved returns the number of float32 values that the operator saves.
	Saved(in []Shape) int
}

// An InPlace is an Op whose result may overwrite its first operand, if nothing else needs that operand.
type InPlace interface {
	Op
	InPlace()
}

// An Alias is an Op whose result is its first operand with a different shape. A program lets the two share memory
// and does not run the operator.
type Alias interface {
	Op
	Alias()
}

// A Random is an Op whose result depends on the step's random seed or on other ranks (see [Draw]), so the same
// operands can give different results.
type Random interface {
	Op
	Random()
}

// A Sparse is an Op whose result is the sparse gradient of an embedding table with n columns. The result has shape
// entries × (1 + n). Each entry is a row index followed by the values to add to that row. An index may occur more
// than once.
type Sparse interface {
	Op
	Sparse()
}

// A Bounded is an Op that can prove from its operands that its result is finite. That is faster than scanning a
// large result.
type Bounded interface {
	Op
	// Finite, called after Run, reports whether c.Out is guaranteed to contain no NaN or infinity. False means
	// unknown.
	Finite(c *Call) bool
}

// A Call holds the arguments of Op.Run.
type Call struct {
	In  []View
	Out View
	// Saved is the data kept for the backward pass. A Saver writes it in Run. A step of that operator's Backward
	// can read it if the step has the forward result as an operand.
	Saved []float32
	Work  *Workspace // scratch memory, valid only during Run
	Draw  Draw
}

// A View is a tensor that does not own its memory.
type View struct {
	Shape Shape
	Data  []float32
}

// Shape lists the sizes of a tensor's dimensions.
type Shape []int

// Size returns the number of elements.
func (s Shape) Size() int {
	n := 1
	for _, d := range s {
		n *= d
	}
	return n
}

// By formats s for messages, as in 1×28×28.
func (s Shape) By() string {
	sizes := make([]string, len(s))
	for i, d := range s {
		sizes[i] = strconv.Itoa(d)
	}
	return strings.Join(sizes, "×")
}

// Equal reports whether s and t are the same.
func (s Shape) Equal(t Shape) bool { return slices.Equal(s, t) }

// Backward describes how to compute the gradients of an operator's operands, as a sequence of other operators. A
// step is skipped if no required gradient depends on it.
type Backward struct {
	Steps []Step
	Of    []int // for each operand, the index of the step that computes its gradient, or None or Same
}

const (
	// None marks an operand that has no gradient.
	None = -1
	// Same marks an operand whose gradient equals the gradient of the result.
	Same = -2
)

// A Step is an operator of the backward pass together with its operands.
type Step struct {
	Op Op
	To []Ref
}

// A Ref identifies an operand of a Step. Ref(i), for i >= 0, is operand i of the forward operator.
type Ref int

const (
	// Result refers to the result of the forward operator.
	Result Ref = -1
	// Given refers to the gradient of the forward operator's result (grad_output in PyTorch).
	Given Ref = -2
)

// Earlier returns a Ref to the result of step i of the same Backward.
func Earlier(i int) Ref { return Ref(-3 - i) }

// Step returns i and true if r is Earlier(i).
func (r Ref) Step() (i int, ok bool) { return int(-3 - r), r <= -3 }

// Draw is the context of a training or evaluation step: its mode, its random seed and its collectives. Random
// numbers are keyed by seed, epoch, sample ID and layer name, so a sample gets the same ones on any rank.
type Draw struct {
	Train bool // false in evaluation, where nothing is random
	Seed  uint64
	Epoch int
	// Samples holds the sample ID of each row. Rows beyond its length are padding, so it is empty on a rank that
	// has no samples. Nil means that the IDs were not set.
	Samples []int
	// Sum all-reduces x in place over all ranks. It is nil if there is only one rank.
	Sum func(x []float32) error
	// SumParts all-reduces x in place over the tensor-parallel shards. It is also used in evaluation.
	SumParts func(x []float32) error
	// Ended returns an error if the step should be abandoned. The CPU device calls it between operators. It may be
	// nil.
	Ended func() error
}

// Name returns a string that identifies an operator by its type and attributes.
func Name(o Op) string { return fmt.Sprintf("%T%+v", o, o) }

// Run applies o to in and returns the result in newly allocated memory. It is meant for tests and one-off
// computations.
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
