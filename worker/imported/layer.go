package imported

import (
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	"github.com/gorun-ml/gorun/worker/translate"
)

// Apply declares the file's parameters and operators.
func (g graph) Apply(b *nn.Builder, x nn.Value) nn.Value {
	b = b.Unnumbered()
	p, err := g.prepared()
	if err != nil {
		return b.Fail("%w", err)
	}
	rows, want := x.Shape[0], g.file.Input()
	if !x.Shape[1:].Equal(want) {
		return b.Fail("the file expects samples of shape %v, got %v: use File.Input", want, x.Shape[1:])
	}
	var params []nn.Value
	for _, t := range p.training.Parameters {
		read := func(_ *rand.Rand, _ nn.Shape, to []float32) { copy(to, numbers(t)) }
		params = append(params, b.Param(t.Name, read, t.Shape...))
	}
	if y, ok := b.Whole(p.piece(), append(nn.Shape{rows}, p.result...), append([]nn.Value{x}, params...)...); ok {
		return y
	}
	t, err := p.trace(rows)
	if err != nil {
		return b.Fail("%w", err)
	}
	r := replay{b: b, trace: t, steps: needed(t), values: make(map[program.Value]nn.Value)}
	for i, v := range t.Parameters {
		// These aliases fix the order in which gradients complete, even if a batch size of 1 eliminates some
		// operators.
		r.values[v] = b.Op(op.Reshape{To: op.DimsOf(params[i].Shape...)}, params[i])
	}
	if !p.single || rows == 1 {
		return r.of(x)
	}
	each := make([]nn.Value, rows)
	for i := range each {
		each[i] = r.of(b.Op(op.Slice{Start: i, End: i + 1, Step: 1}, x))
	}
	return b.Op(op.Concat{}, each...)
}

// step is one operator of a translate.Trace, with its operands and its result.
type step struct {
	op  op.Op
	in  []program.Value
	out program.Value
}

// needed returns the operators of the translated graph t that its output depends on, in execution order.
func needed(t *translate.Trace) (steps []step) {
	var all []step
	_ = t.Steps(func(o op.Op, in []program.Value, out program.Value) error { // fails only if the callback does
		all = append(all, step{o, in, out})
		return nil
	})
	read := map[program.Value]bool{t.Out: true}
	for _, s := range slices.Backward(all) {
		if read[s.out] {
			steps = append(steps, s)
			for _, v := range s.in {
				read[v] = true
			}
		}
	}
	slices.Reverse(steps)
	return steps
}

// influences returns the values of the translated ONNX graph t that a gradient can reach from the graph's output,
// by following each operator's differentiable operands.
func influences(t *translate.Trace) map[program.Value]bool {
	reached := map[program.Value]bool{t.Out: true}
	for _, s := range slices.Backward(needed(t)) {
		for i, by := range s.op.Backward(t.Shapes(s.in)).Of {
			reached[s.in[i]] = reached[s.in[i]] || reached[s.out] && by != op.None
		}
	}
	return reached
}

// replay adds the operators of a translated ONNX graph (a translate.Trace) to the network of an nn.Builder.
type replay struct {
	b      *nn.Builder
	trace  *translate.Trace
	steps  []step
	values map[program.Value]nn.Value
}

// of applies the translated graph to x, which holds all of the graph's inputs concatenated, and returns the result.
func (r replay) of(x nn.Value) nn.Value {
	at := 0
	for _, in := range r.trace.In {
		v, s := x, r.trace.Shape(in)
		if len(r.trace.In) > 1 {
			size := s[1:].Size()
			v = r.b.Op(op.Reshape{To: op.DimsOf(s...)}, r.b.Op(op.Slice{Axis: 1, Start: at, End: at + size, Step: 1}, x))
			at += size
		}
		r.values[in] = v
	}
	for _, s := range r.steps {
		operands := make([]nn.Value, len(s.in))
		for i, v := range s.in {
			operands[i] = r.value(v)
		}
		r.values[s.out] = r.b.Op(s.op, operands...)
	}
	return r.value(r.trace.Out)
}

// value returns the nn.Value for v. A value that has not been declared yet is a constant.
func (r replay) value(v program.Value) nn.Value {
	if _, ok := r.values[v]; !ok {
		r.values[v] = r.b.Constant("constant", func(to []float32) { copy(to, r.trace.Data(v)) }, r.trace.Shape(v)...)
	}
	return r.values[v]
}
