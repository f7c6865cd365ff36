package nn

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// A Value is a symbolic tensor in the network that is being built.
type Value struct {
	Shape Shape // the first dimension is the batch, except for parameters
	Of    any   // the backend's handle for the tensor

	layout     layout // how the value is sharded under tensor parallelism
	localShape Shape  // shape of the local shard, if the value is sharded
}

// A Backend receives the description of a network and turns it into something else, such as a gorgonia graph, a
// table of shapes or a file. It receives one tensor or operator at a time, in topological order.
//
// A Backend with the method Part() (part, parts int) receives only that tensor-parallel shard of the network, with
// the shard's local shapes.
type Backend interface {
	// Tensor declares a leaf tensor, which no operator computes, and returns its handle. The initial values of a
	// Param or State depend only on the network's seed and the tensor's name.
	Tensor(k Kind, name string, shape Shape, initial func(to []float32)) (any, error)
	// Op declares an operator whose result has the given shape, and returns the result's handle.
	Op(o op.Op, shape Shape, operands []Value) (any, error)
	// Learn declares a buffer update, such as that of a batch norm's running statistics. During training, u updates
	// the tensors in states from the batch statistics in seen, which are a sum over the batch's rows.
	Learn(seen Value, states []Value, u Update) error
}

// Kind is the role of a leaf tensor (one that no operator computes): input, mask, parameter, buffer or constant.
type Kind uint8

// The kinds of tensors.
const (
	Input    Kind = iota // receives the data of a batch
	Mask                 // one weight per row: 1 for a sample, 0 for padding
	Param                // trainable parameter
	State                // buffer that is updated from batch statistics, without gradients
	Constant             // never changes
)

// An Update updates a layer's buffers (states), such as a batch norm's running statistics, after a training step.
// The argument sum holds the batch statistics summed over all ranks, and samples is the number of samples that they
// cover.
type Update func(states [][]float32, sum []float32, samples int)

// A Builder is passed to Layer.Apply. The layer uses it to declare its parameters and operators.
type Builder struct {
	*description
	path string
}

// description is the state shared by the builders of all layers of a network.
type description struct {
	to       Backend
	seed     uint64
	rows     int
	sample   Value             // the network's input, which layers inspect to detect padding
	sync     bool              // batch norms use the statistics of the global batch
	names    map[string]bool   // names already taken by parameters, states and dropouts
	tables   map[string]matrix // embedding tables by name, for tied output layers
	base     baseMatcher
	adapters adapters

	part, parts int                // tensor-parallel shard index and degree
	cuts        map[string]cut.Cut // local shard of each sharded tensor
	uncut       []string           // layers that are replicated on all shards
}

// failure is the panic value with which Fail aborts a build. Build recovers it.
type failure struct{ error }

// Fail aborts the build with an error that names the current layer. It does not return: Net.Build returns the
// error.
func (b *Builder) Fail(format string, args ...any) Value {
	err := fmt.Errorf(format, args...)
	if b.path != "" {
		err = fmt.Errorf("layer %s: %w", b.path, err)
	}
	panic(failure{err})
}

// Apply applies the sublayer l to x. The names of l's parameters are prefixed with name.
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

// A watcher is a Backend that is notified of each layer. A layer is reported after its sublayers.
type watcher interface {
	applied(path string, l Layer, out Shape)
}

// Path returns the dotted name of the current layer, including the names of the enclosing layers.
func (b *Builder) Path() string { return b.path }

// Rows returns the batch size.
func (b *Builder) Rows() int { return b.rows }

// Param declares a trainable parameter of the layer.
func (b *Builder) Param(name string, initial Init, shape ...int) Value {
	return b.own(Param, name, initial, shape)
}

// State declares a tensor of the layer that gets no gradient, like a PyTorch buffer. Use Learn to update it.
func (b *Builder) State(name string, initial Init, shape ...int) Value {
	return b.own(State, name, initial, shape)
}

// Frozen reports whether the layer's named tensor stays unchanged during training.
func (b *Builder) Frozen(name string) bool {
	f, ok := b.to.(interface{ Frozen(name string) bool })
	return ok && f.Frozen(b.name(name)) || b.base.freezes(b.name(name))
}

func (b *Builder) own(k Kind, name string, initial Init, s Shape) Value {
	return b.tensor(k, name, initial, s, false, layout{}).Value
}

// matrix is the weight of a Linear or an Embedding layer. A frozen weight may be stored as bfloat16.
type matrix struct {
	Value
	whole Shape // the logical shape; if half is set, Value.Shape counts bfloat16 pairs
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
		b.noteReplicated(name, s)
	}
	fill := func(to []float32) { initial(Random(b.seed, full), s, to) }
	if b.base.has(full, s) {
		if b.Frozen(name) {
			return b.stored(full, s, takesHalf, l)
		}
		fill = func(to []float32) { b.base.Weights.Read(full, to) }
	}
	return matrix{Value: b.declareShard(k, full, s, l, fill), whole: s}
}

// Constant declares a tensor of the layer that never changes and is not saved.
func (b *Builder) Constant(name string, fill func(to []float32), shape ...int) Value {
	of, err := b.to.Tensor(Constant, b.name(name), shape, fill)
	return b.value(shape, of, err)
}

// Places returns the position IDs 0, 1, 2, … of the tokens, with shape batch × length. A Backend that decodes
// incrementally can supply its own positions with the method Places(Shape) (any, error).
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

// claim reserves the full dotted name of a tensor or dropout, and fails the build if it is taken. Names must be
// unique because they seed initial values and dropout masks.
func (b *Builder) claim(full string) {
	if b.names[full] {
		b.Fail("duplicate name %s: give one of the layers a different Name", full)
	}
	b.names[full] = true
}

// Learn declares a buffer update, such as that of a batch norm's running statistics. After each training step, u
// updates the tensors in states from the batch statistics in seen. The value seen must be a sum over the rows of
// the batch. No gradient flows through it.
func (b *Builder) Learn(seen Value, u Update, states ...Value) {
	if err := b.to.Learn(b.Gather(seen), states, u); err != nil {
		b.Fail("%w", err)
	}
}

// Mask returns one weight per row of the batch: 1 for a sample, 0 for padding. Layers that combine rows, such as
// batch norms, need it to ignore padding.
func (b *Builder) Mask() Value {
	s := Shape{b.rows}
	of, err := b.to.Tensor(Mask, "mask", s, nil)
	return b.value(s, of, err)
}

// Op applies an operator and returns its result. Under tensor parallelism the result stays sharded if the operator
// has a sharding rule. Otherwise Op gathers the operands first, which is slower but gives the same result.
func (b *Builder) Op(o op.Op, operands ...Value) Value {
	if !layoutOf(operands).divided() {
		return b.emit(o, operands...)
	}
	if y, ok := b.applySharded(o, b.shape(o, operands), operands); ok {
		return y
	}
	operands = slices.Clone(operands)
	for i, v := range operands {
		operands[i] = b.Gather(v)
	}
	return b.emit(o, operands...)
}

// emit passes an operator to the Backend and returns its result, without applying the tensor-parallel sharding
// rules. None of the operands may be sharded.
func (b *Builder) emit(o op.Op, operands ...Value) Value {
	s := b.shape(o, operands)
	of, err := b.to.Op(o, s, operands)
	return b.value(s, of, err)
}

// shape returns the shape of an operator's result.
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
