package nn

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// Value is a tensor of the network that is being described.
type Value struct {
	Shape Shape // with the rows of a batch in front, unless it is a parameter
	Of    any   // the backend's own

	layout layout // across the parts of a divided model
	has    Shape  // of this part, if it is divided
}

// Backend is what a network is described to: a gorgonia graph, a table of shapes, a file. It
// gets a tensor or an operator at a time, operands before what uses them. One with a method
// Part() (part, parts int) gets that part of a divided network, in the shapes that the part has.
type Backend interface {
	// Tensor is one that no operator makes. The initial values of a Param or State depend on
	// the network's seed and the name only.
	Tensor(k Kind, name string, shape Shape, initial func(to []float32)) (any, error)
	// Op is an operator's result, which has the given shape.
	Op(o op.Op, shape Shape, operands []Value) (any, error)
	// Learn has states follow what is seen of the batches that are trained with: seen is a sum
	// over the rows.
	Learn(seen Value, states []Value, u Update) error
}

// Kind says what a tensor is for.
type Kind uint8

// The kinds of tensors.
const (
	Input    Kind = iota // where a batch goes
	Mask                 // one weight a row: 1 for a sample, 0 for padding
	Param                // trained
	State                // learnt from what is seen, without gradients
	Constant             // never changes
)

// Update changes states by what all ranks have seen in a step, summed over so many samples.
type Update func(states [][]float32, sum []float32, samples int)

// Builder is what a layer describes itself to.
type Builder struct {
	*description
	path string
}

// description is what the builders of a network's layers share.
type description struct {
	to       Backend
	seed     uint64
	rows     int
	sample   Value             // the network's input, in which layers find padding
	sync     bool              // batch norms are those of all ranks' rows
	names    map[string]bool   // of the parameters, states and dropouts so far
	tables   map[string]matrix // of embeddings, for the heads that are tied to them
	start    start
	adapters adapters

	part, parts int                // of a divided model
	cuts        map[string]cut.Cut // of its divided tensors
	uncut       []string           // layers that stay whole
}

// failure is how the first error ends a description. Only Build sees it.
type failure struct{ error }

// Fail ends the description with an error that names the layer.
func (b *Builder) Fail(format string, args ...any) Value {
	err := fmt.Errorf(format, args...)
	if b.path != "" {
		err = fmt.Errorf("layer %s: %w", b.path, err)
	}
	panic(failure{err})
}

// Apply applies l, whose parameters' names begin with name.
func (b *Builder) Apply(name string, l Layer, x Value) Value {
	inner := *b
	inner.path = b.name(name)
	if l == nil {
		return inner.Fail("is nil")
	}
	y := l.Apply(&inner, x)
	if w, ok := b.to.(watcher); ok {
		w.applied(inner.path, l, y.Shape)
	}
	return y
}

// watcher is a Backend that wants to know which layers there are, inner ones before those
// that consist of them.
type watcher interface {
	applied(path string, l Layer, out Shape)
}

// Path is the layer's name, with those of the layers that it is in.
func (b *Builder) Path() string { return b.path }

// Rows is how many rows a batch has.
func (b *Builder) Rows() int { return b.rows }

// Param is a trained tensor of the layer.
func (b *Builder) Param(name string, initial Init, shape ...int) Value {
	return b.own(Param, name, initial, shape)
}

// State is a tensor of the layer that is not trained. Learn says what changes it.
func (b *Builder) State(name string, initial Init, shape ...int) Value {
	return b.own(State, name, initial, shape)
}

// Frozen says whether a tensor of the layer stays as it is while the network is trained.
func (b *Builder) Frozen(name string) bool {
	f, ok := b.to.(interface{ Frozen(name string) bool })
	return ok && f.Frozen(b.name(name)) || b.start.keeps(b.name(name))
}

func (b *Builder) own(k Kind, name string, initial Init, s Shape) Value {
	return b.tensor(k, name, initial, s, false, layout{}).Value
}

// matrix is the weight of a Linear or an Embedding, which may be bfloat16 where it is frozen.
type matrix struct {
	Value
	whole Shape // where half is set, Value.Shape counts pairs
	half  bool
}

func (b *Builder) matrix(name string, initial Init, rows, columns int, l layout) matrix {
	return b.tensor(Param, name, initial, Shape{rows, columns}, true, l)
}

func (b *Builder) tensor(k Kind, name string, initial Init, s Shape, takesHalf bool, l layout) matrix {
	full := b.name(name)
	b.claim(full)
	if s.Size() < 1 {
		b.Fail("parameter %s would have shape %v: every dimension must be at least 1", name, s)
	}
	if !l.divided() {
		b.noteWhole(name, s)
	}
	fill := func(to []float32) { initial(Random(b.seed, full), s, to) }
	if b.start.has(full, s) {
		if b.Frozen(name) {
			return b.stored(full, s, takesHalf, l)
		}
		fill = func(to []float32) { b.start.Weights.Read(full, to) }
	}
	return matrix{Value: b.piece(k, full, s, l, fill), whole: s}
}

// Constant is a tensor of the layer that never changes, and is not saved.
func (b *Builder) Constant(name string, fill func(to []float32), shape ...int) Value {
	of, err := b.to.Tensor(Constant, b.name(name), shape, fill)
	return b.value(shape, of, err)
}

// Places is rows × length: each token's place in its sequence, 0, 1, 2 and so on. A Backend that
// continues sequences gives its own, by a method Places(Shape) (any, error).
func (b *Builder) Places(length int) Value {
	s := Shape{b.rows, length}
	if own, ok := b.to.(interface{ Places(Shape) (any, error) }); ok {
		of, err := own.Places(s)
		return b.value(s, of, err)
	}
	return b.Constant("places", func(to []float32) {
		for i := range to {
			to[i] = float32(i % length)
		}
	}, s...)
}

// claim takes a name, from which initial values or random bits follow, for one layer.
func (b *Builder) claim(full string) {
	if b.names[full] {
		b.Fail("%s exists twice: give one of the layers another Name", full)
	}
	b.names[full] = true
}

// Learn has states follow seen, a sum over the rows of the batches that are trained with. No
// gradient flows there.
func (b *Builder) Learn(seen Value, u Update, states ...Value) {
	if err := b.to.Learn(b.Gather(seen), states, u); err != nil {
		b.Fail("%w", err)
	}
}

// Mask is one weight a row: 1 for a sample, 0 for padding. What looks at other rows needs it.
func (b *Builder) Mask() Value {
	s := Shape{b.rows}
	of, err := b.to.Tensor(Mask, "mask", s, nil)
	return b.value(s, of, err)
}

// Op is the result of an operator. In a divided model it stays in parts where there is a rule for the
// operator. Else its operands are gathered, which is slower and computes the same.
func (b *Builder) Op(o op.Op, operands ...Value) Value {
	if !layoutOf(operands).divided() {
		return b.emit(o, operands...)
	}
	if y, ok := b.inParts(o, b.shape(o, operands), operands); ok {
		return y
	}
	operands = slices.Clone(operands)
	for i, v := range operands {
		operands[i] = b.Gather(v)
	}
	return b.emit(o, operands...)
}

// emit hands the backend an operator, none of whose operands is divided.
func (b *Builder) emit(o op.Op, operands ...Value) Value {
	s := b.shape(o, operands)
	of, err := b.to.Op(o, s, operands)
	return b.value(s, of, err)
}

// shape is that of an operator's result.
func (b *Builder) shape(o op.Op, operands []Value) Shape {
	shapes := make([]Shape, len(operands))
	for i, v := range operands {
		shapes[i] = v.Shape
	}
	s, err := o.Shape(shapes)
	if err != nil {
		b.Fail("%w", err)
	}
	return s
}

func (b *Builder) input(name string, sample Shape) Value {
	s := append(Shape{b.rows}, sample...)
	of, err := b.to.Tensor(Input, name, s, nil)
	return b.value(s, of, err)
}

func (b *Builder) value(s Shape, of any, err error) Value {
	if err != nil {
		return b.Fail("%w", err)
	}
	return Value{Shape: s, Of: of}
}

func (b *Builder) name(last string) string {
	if b.path == "" {
		return last
	}
	return b.path + "." + last
}
