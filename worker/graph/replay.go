package graph

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// Build tells to how the outputs are computed from the inputs, an operator at a time, as
// nn.Net's Build does for a network of layers. A gorgonia operator without a counterpart is an
// error that names it.
func (m *Model) Build(to nn.Backend, rows int) (built nn.Built, err error) {
	if m.net != nil {
		return m.net.Build(trained{to, slices.Concat(m.Params(), m.Buffers())}, rows)
	}
	err = drawing(func() error {
		built, err = m.replay(to, rows)
		return err
	})
	return built, err
}

// trained is a backend to which parameters have the values that a model has learnt.
type trained struct {
	nn.Backend
	tensors []worker.Tensor
}

func (t trained) Tensor(k nn.Kind, name string, s nn.Shape, initial func([]float32)) (any, error) {
	if k == nn.Param || k == nn.State {
		i := slices.IndexFunc(t.tensors, func(has worker.Tensor) bool { return has.Name == name })
		initial = func(to []float32) { copy(to, kernels.As[float32](t.tensors[i].Data)) }
	}
	return t.Backend.Tensor(k, name, s, initial)
}

func (m *Model) replay(to nn.Backend, rows int) (nn.Built, error) {
	d, err := m.describe(rows)
	if err != nil {
		return nn.Built{}, err
	}
	outputs, err := d.outputs()
	if err != nil {
		return nn.Built{}, err
	}
	low, err := lowerOutputs(outputs, d.memory)
	if err != nil {
		return nn.Built{}, err
	}
	r := &replay{to: to, low: low, values: make(map[program.Value]nn.Value)}
	var inputs []nn.Port
	for i, n := range d.Inputs {
		if v, used := low.values[n]; used { // labels are not
			p := nn.Port{Name: givenName(n), Column: i, Integer: isInteger(n)}
			p.Value = r.leaf(nn.Input, strconv.Itoa(i), v)
			inputs = append(inputs, p)
		}
	}
	declare := func(kind nn.Kind, name string, n *G.Node) {
		if v, used := low.values[n]; used {
			r.leaf(kind, name, v)
		}
	}
	for i, n := range d.Params {
		declare(nn.Param, d.params[i].Name, n)
	}
	for i, n := range d.States {
		declare(nn.State, d.states[i].Name, n)
	}
	declare(nn.Mask, "mask", d.mask)
	if err := cmp.Or(low.builder.Steps(r.step), r.err); err != nil {
		return nn.Built{}, err
	}
	var results []nn.Port
	for _, o := range outputs {
		results = append(results, nn.Port{Name: o.name, Value: r.value(low.values[o.node])})
	}
	return builtOf(inputs, results), r.err
}

// replay hands a program's operators to a backend.
type replay struct {
	to     nn.Backend
	low    *lowering
	values map[program.Value]nn.Value
	err    error // the backend's first
}

// leaf declares a value that no operator computes.
func (r *replay) leaf(kind nn.Kind, name string, v program.Value) nn.Value {
	shape, data := r.low.builder.Shape(v), r.low.builder.Data(v)
	if data == nil {
		data = r.low.memory[v]
	}
	of, err := r.to.Tensor(kind, name, shape, func(to []float32) { copy(to, data) })
	r.values[v], r.err = nn.Value{Shape: shape, Of: of}, cmp.Or(r.err, err)
	return r.values[v]
}

// value returns the backend's value for v. One that is neither declared nor computed is a constant.
func (r *replay) value(v program.Value) nn.Value {
	if known, ok := r.values[v]; ok {
		return known
	}
	return r.leaf(nn.Constant, fmt.Sprintf("constant_%d", v), v)
}

// apply hands the backend an operator.
func (r *replay) apply(o op.Op, operands ...nn.Value) nn.Value {
	shapes := make([]op.Shape, len(operands))
	for i, v := range operands {
		shapes[i] = v.Shape
	}
	var out nn.Value
	if r.err == nil {
		out.Shape, r.err = o.Shape(shapes)
	}
	if r.err == nil {
		out.Of, r.err = r.to.Op(o, out.Shape, operands)
	}
	return out
}

func (r *replay) step(o op.Op, in []program.Value, out program.Value) error {
	operands := make([]nn.Value, len(in))
	for i, v := range in {
		operands[i] = r.value(v)
	}
	r.values[out] = r.apply(o, operands...)
	return r.err
}
