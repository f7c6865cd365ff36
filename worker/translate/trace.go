package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/program"
)

// Training says how a graph is translated that is to be trained.
type Training struct {
	// Parameters are tensors of float32 whose numbers change, so that nothing is computed of them in
	// advance. Only their names and shapes are read.
	Parameters []onnx.Tensor
	// Widen takes a graph that is written for one row for all: a Reshape to 1 × … keeps the rows.
	Widen bool
}

// Trace is the operators of a graph that is to be trained. Each has its gradients, or its Backward has a
// step whose shape is a GradientError.
type Trace struct {
	*program.Builder
	In         []program.Value // float32, whatever the graph takes
	Parameters []program.Value
	Out        program.Value // the first output, as float32
	Apart      bool          // as a Program's
	counted    []constant
}

// roomier is how many times Numbers the results of a row may have in training: the file is the user's own.
const roomier = 16

// Trace translates m as Translate does, by the same table.
func (t Training) Trace(m *onnx.Model, constants *Constants, inputs []Input, rows int) (*Trace, error) {
	g := newGraph(m, constants, rows)
	g.training, g.widen, g.at = true, t.Widen, &onnx.Node{}
	g.most *= roomier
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
		err = fmt.Errorf("%s is %v, which has no gradient: end the network at a value with fractions", name, v.Type)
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

// SameRows is a Program's.
func (t *Trace) SameRows(u *Trace) bool { return sameRows(t.counted, u.counted) }

// weight reports whether v is the same in all runs of a step: a constant or a parameter.
func (v Value) weight() bool { return v.isConstant() || v.parameter }
