package graph

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

var errFixedBatch = errors.New("the graph is for one batch size")

// resize emits a network that was built for one batch size to a backend, with a different number of rows. If the
// rows can't be traced from the inputs to the outputs, the network is emitted unchanged.
func resize(to nn.Backend, rows int, network func(nn.Backend) (nn.Built, error)) (nn.Built, error) {
	if _, err := (&resizer{to: discard{}, rows: rows}).run(network); errors.Is(err, errFixedBatch) {
		return network(to)
	}
	return (&resizer{to: to, rows: rows}).run(network)
}

// resizer is an nn.Backend that forwards a network to another backend with a different batch size. Its values are
// of type *traced.
type resizer struct {
	to    nn.Backend
	batch int // the rows that the network was built for
	rows  int
	err   error // the first error
}

// traced is a tensor of the network that a resizer receives, with the position of its batch dimension. If it
// depends on the inputs, its elements are laid out as outer × batch × inner, which a Reshape does not change.
type traced struct {
	shape    op.Shape
	outer    int      // 0 if it does not depend on the inputs
	resized  nn.Value // the corresponding value in the backend
	op       op.Op    // nil for a leaf
	operands []*traced
}

func (r *resizer) run(network func(nn.Backend) (nn.Built, error)) (nn.Built, error) {
	built, err := network(r)
	if err != nil {
		return built, err
	}
	for _, ports := range [][]nn.Port{built.Inputs, built.Outputs} {
		for i, p := range ports {
			t := p.Of.(*traced)
			if t.outer != 1 || t.shape[0] != r.batch {
				return built, errFixedBatch
			}
			ports[i].Value = t.resized
		}
	}
	return builtOf(built.Inputs, built.Outputs), nil
}

// Tensor declares a tensor. The first dimension of an input is treated as the batch dimension.
func (r *resizer) Tensor(k nn.Kind, name string, shape nn.Shape, initial func([]float32)) (_ any, err error) {
	t := &traced{shape: shape, resized: nn.Value{Shape: shape}}
	if k == nn.Input {
		// A batch dimension of size 1 can't be distinguished from other axes of size 1.
		if len(shape) == 0 || shape[0] == 1 || r.batch != 0 && shape[0] != r.batch {
			return nil, errFixedBatch
		}
		r.batch, t.outer = shape[0], 1
		t.resized.Shape = r.stretched(shape, 0)
	}
	t.resized.Of, err = r.to.Tensor(k, name, t.resized.Shape, initial)
	return t, err
}

// Learn does nothing: a resized network is not trained.
func (*resizer) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

// Op determines where the batch dimension is in the operator's result, and forwards the operator with the new batch
// size.
func (r *resizer) Op(o op.Op, shape nn.Shape, operands []nn.Value) (any, error) {
	out := &traced{shape: shape, op: o}
	var in []nn.Value
	var shapes []op.Shape
	for _, v := range operands {
		t := v.Of.(*traced)
		out.operands, in, shapes = append(out.operands, t), append(in, t.resized), append(shapes, t.shape)
	}
	for i, t := range out.operands {
		if t.outer == 0 {
			continue
		}
		outer := r.follow(o, shapes, i, t.outer, shape)
		if outer == 0 || out.outer != 0 && outer != out.outer {
			return nil, errFixedBatch
		}
		out.outer = outer
	}
	if out.outer == 0 {
		out.resized = r.apply(o, in...)
		return out, r.err
	}
	axis, within := r.locate(shape, out.outer)
	if axis < 0 {
		return nil, errFixedBatch
	}
	for i, t := range out.operands {
		for own, size := range t.shape {
			if t.outer == 0 && size == shape[axis] && tiedAxis(o, shapes, i, own) == axis {
				in[i] = r.repeated(t, t.shape[:own].Size()*within)
			}
		}
	}
	out.resized = r.apply(withShape(o, r.stretched(shape, axis)), in...)
	return out, r.err
}

// follow tracks the batch dimension from operand i of o to its result. A position of the batch dimension is given
// as the product of the dimensions in front of it. The argument outer is that product for the operand, and follow
// returns it for the result. It returns 0 if o mixes the rows.
func (r *resizer) follow(o op.Op, in []op.Shape, i, outer int, out op.Shape) int {
	switch o := o.(type) {
	case op.Reshape:
		return outer
	case op.Gather:
		if i == 1 { // the indices are flattened into the axis
			return out[:o.Axis].Size() * outer
		}
	}
	from, within := r.locate(in[i], outer)
	to := tiedAxis(o, in, i, from)
	if to < 0 || out[to] != in[i][from] {
		return 0
	}
	return out[:to].Size() * within
}

// locate returns the axis of s that contains the batch dimension, for a tensor that is laid out as outer × batch ×
// inner. That axis may also include a factor of outer, which locate returns too. The axis is -1 if the batch
// dimension is spread over several axes.
func (r *resizer) locate(s op.Shape, outer int) (axis, within int) {
	for axis := range s {
		if before := s[:axis].Size(); outer%before == 0 && before*s[axis]%(outer*r.batch) == 0 {
			return axis, outer / before
		}
	}
	return -1, 0
}

// stretched returns s resized to the new number of rows along the given axis.
func (r *resizer) stretched(s op.Shape, axis int) op.Shape {
	s = slices.Clone(s)
	s[axis] = s[axis] / r.batch * r.rows
	return s
}

// withShape returns o with another shape for its result, if that is one of its attributes.
func withShape(o op.Op, s op.Shape) op.Op {
	switch o.(type) {
	case op.Reshape:
		return op.Reshape{To: op.DimsOf(s...)}
	case op.Broadcast:
		return op.Broadcast{To: op.DimsOf(s...)}
	}
	return o
}

// repeated resizes a tensor that has a batch dimension but does not depend on the inputs, such as a broadcast bias,
// an initial state or a per-row weight. It repeats the rows cyclically: row k of the result is row k % r.batch of
// t.
func (r *resizer) repeated(t *traced, outer int) nn.Value {
	axis, within := r.locate(t.shape, outer)
	shape := r.stretched(t.shape, axis)
	switch t.op.(type) {
	case op.Reshape:
		if from, _ := r.locate(t.operands[0].shape, outer); from >= 0 {
			return r.apply(withShape(t.op, shape), r.repeated(t.operands[0], outer))
		}
	case op.Broadcast:
		x := t.operands[0]
		if x.shape[axis] == 1 {
			return r.apply(withShape(t.op, shape), x.resized)
		}
		return r.apply(withShape(t.op, shape), r.repeated(x, x.shape[:axis].Size()*within))
	}
	// The remainders are computed by operators, because an export extends a constant to more rows linearly.
	count := make([]float32, r.rows)
	for k := range count {
		count[k] = float32(k)
	}
	k, batch := r.constant(count, r.rows), r.constant([]float32{float32(r.batch)})
	middle := r.apply(op.Pairwise{F: "+"}, k, r.constant([]float32{0.5})) // so that rounding can't change the quotient
	quotient := r.apply(op.Pointwise{F: "floor"}, r.apply(op.Pairwise{F: "/"}, middle, batch))
	remainder := r.apply(op.Pairwise{F: "-"}, k, r.apply(op.Pairwise{F: "*"}, quotient, batch))
	x := r.apply(op.Reshape{To: op.DimsOf(outer, r.batch, -1)}, t.resized)
	return r.apply(op.Reshape{To: op.DimsOf(shape...)}, r.apply(op.Gather{Axis: 1}, x, remainder))
}

func (r *resizer) constant(data []float32, shape ...int) nn.Value {
	v := nn.Value{Shape: shape}
	if r.err == nil {
		v.Of, r.err = r.to.Tensor(nn.Constant, "rows", shape, func(to []float32) { copy(to, data) })
	}
	return v
}

func (r *resizer) apply(o op.Op, operands ...nn.Value) (v nn.Value) {
	if r.err == nil {
		v, r.err = emit(r.to, o, operands)
	}
	return v
}

// tiedAxis returns the axis of o's result that corresponds to the given axis of operand i. Two axes correspond if
// each position along the result's axis depends only on the same position along the operand's. It returns -1 if
// there is no such axis, or if it does not know the operator.
func tiedAxis(o op.Op, in []op.Shape, i, axis int) int {
	last := len(in[i]) - 1
	keptIf := func(kept bool) int {
		if kept {
			return axis
		}
		return -1
	}
	reduced := func(axes op.Dims, keep bool) int {
		list := axes.List()
		if len(list) == 0 || axes.Has(axis) {
			return -1
		}
		if keep {
			return axis
		}
		return axis - len(slices.DeleteFunc(list, func(a int) bool { return a > axis }))
	}
	switch o := o.(type) {
	case op.Pointwise, op.Pairwise, op.ReLU, op.Tanh, op.Sigmoid, op.SiLU, op.GELU,
		op.Scale, op.Mul, op.Copy, op.Dropout, op.Broadcast:
		return axis
	case op.Add:
		return axis + len(in[0]) - len(in[i])
	case op.Linear, op.Softmax, op.LayerNorm, op.RMSNorm:
		return keptIf(i == 0 && axis < last)
	case op.Conv2D, op.Im2Col, op.MaxPool2D, op.AvgPool2D, op.GlobalAvgPool2D:
		return keptIf(i == 0 && axis == 0)
	case op.BatchNorm: // in evaluation; operand 1 is the mask
		return keptIf(i <= 1 && axis == 0)
	case op.CrossEntropy, op.CrossEntropyIndex, op.SquaredError, op.Attention:
		return keptIf(axis == 0)
	case op.Embedding:
		return keptIf(i == 1)
	case op.SoftmaxAlong:
		return keptIf(axis != o.Axis)
	case op.Slice:
		return keptIf(axis != o.Axis)
	case op.Insert:
		return keptIf(axis != o.At.Axis)
	case op.Concat:
		return keptIf(axis != o.Axis)
	case op.Gather:
		return keptIf(i == 0 && axis != o.Axis)
	case op.Transpose:
		return slices.Index(o.Axes.List(), axis)
	case op.Sum:
		return reduced(o.Axes, o.Keep)
	case op.Max:
		return reduced(o.Axes, o.Keep)
	case op.Product:
		if axis >= last-1 && []bool{o.TransA, o.TransB}[i] {
			axis = 2*last - 1 - axis
		}
		return keptIf(axis != last-i)
	}
	return -1
}

// discard is the nn.Backend that keeps nothing.
type discard struct{}

// Tensor does nothing.
func (discard) Tensor(nn.Kind, string, nn.Shape, func([]float32)) (any, error) { return nil, nil }

// Op does nothing.
func (discard) Op(op.Op, nn.Shape, []nn.Value) (any, error) { return nil, nil }

// Learn does nothing.
func (discard) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }
