package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/program"
)

// Training holds the options for translating a graph for training.
type Training struct {
	// Parameters are the float32 tensors to train. They are excluded from constant folding. Only their names and
	// shapes are used.
	Parameters []onnx.Tensor
	// Widen adapts a graph that was exported for a batch size of 1 to any batch size. A Reshape to 1 × … then keeps
	// the batch dimension.
	Widen bool
}

// A Trace holds the operators of a graph that was translated for training. It may contain operators that have no
// gradient. Adding the backward pass of such an operator fails with a GradientError, which the Shape method of one
// of its backward steps returns.
type Trace struct {
	*program.Builder
	In         []program.Value // always float32, whatever types the graph declares
	Parameters []program.Value
	Out        program.Value // the first output, as float32
	Apart      bool          // Apart reports whether each row of the output depends only on the same row of the inputs.
	counted    []constant
}

// Trace translates the ONNX model m into differentiable operators, for the given inputs and a batch size of rows.
// It uses the same operator table as Translate.
func (t Training) Trace(m *onnx.Model, constants *Constants, inputs []Input, rows int) (*Trace, error) {
	g := newGraph(m, constants, rows)
	g.training, g.widen, g.at = true, t.Widen, &onnx.Node{}
	trace := &Trace{Builder: g.to}
	for _, p := range t.Parameters {
		v := Value{Type: onnx.Float32, Shape: p.Shape, learns: true, parameter: true, of: g.to.External(p.Name, p.Shape)}
		g.values[p.Name], trace.Parameters = v, append(trace.Parameters, v.of)
	}
	for _, in := range inputs {
		v, err := g.input(Input{Name: in.Name, Type: onnx.Float32, Shape: in.Shape})
		if err != nil {
			return nil, err
		}
		trace.In = append(trace.In, v.of)
		if g.values[in.Name], err = g.cast(v, in.Type); err != nil {
			return nil, fmt.Errorf("input %s: %w", in.Name, err)
		}
	}
	if err := g.nodes(); err != nil {
		return nil, err
	}
	name := m.Outputs[0].Name
	v, err := g.value(name)
	if err == nil && !floating(v.Type) {
		err = fmt.Errorf("%s is %v, which has no gradient: end the network at a floating-point value", name, v.Type)
	}
	if err == nil {
		v, err = g.cast(v, onnx.Float32)
	}
	if err != nil {
		return nil, err
	}
	trace.Out, trace.Apart, trace.counted = g.enter(v).of, g.apart(v), g.counted
	return trace, nil
}

// SameRows reports whether t and u, which were traced for different batch sizes, compute the same function of each
// row.
func (t *Trace) SameRows(u *Trace) bool { return sameRows(t.counted, u.counted) }

// weight reports whether v is independent of the batch: a constant or a parameter.
func (v Value) weight() bool { return v.isConstant() || v.parameter }
