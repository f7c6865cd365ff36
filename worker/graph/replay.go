package graph

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// Build emits the forward pass to a backend, one operator at a time. It is the equivalent of nn.Net.Build for a
// gorgonia graph.
func (m *Model) Build(to nn.Backend, rows int) (built nn.Built, err error) {
	if m.net != nil {
		return m.net.Build(trained{to, slices.Concat(aliasing.Params(m), m.Buffers())}, rows)
	}
	err = withGorgonia(func() error {
		built, err = m.replay(to, rows)
		return err
	})
	return built, err
}

// trained wraps a backend, and replaces the initial values of parameters and states with a model's trained values.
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

func (m *Model) replay(to nn.Backend, rows int) (built nn.Built, err error) {
	defer func() { err = cmp.Or(err, m.redescribe()) }()
	d, cause := m.describe(rows)
	if cause == nil {
		return d.replay(to)
	}
	// gorgonia can't build the graph for this batch size. Training would pad the batch, but an export resizes a
	// larger graph instead.
	params, states := m.weights()
	if d, err = m.source.describeAtLeast(rows, params, states); err != nil {
		return built, cause
	}
	if built, err = resize(to, rows, d.replay); err == nil && built.Input.Of != nil && built.Input.Shape[0] != rows {
		return built, cause
	}
	return built, err
}

// replay describes the forward pass to a backend.
func (d *description) replay(to nn.Backend) (nn.Built, error) {
	if err := refuse(ancestors(d.results()...)); err != nil { // training needs only the first
		return nn.Built{}, err
	}
	f := forward{outputs: d.outputs(), mask: d.mask, memory: d.memory}
	for _, n := range d.Inputs {
		f.inputs = append(f.inputs, named{givenName(n), n})
	}
	for i, n := range d.Params {
		f.params = append(f.params, named{d.params[i].Name, n})
	}
	for i, n := range d.States {
		f.states = append(f.states, named{d.states[i].Name, n})
	}
	return f.replay(to)
}

// forward holds the nodes that define the forward pass of a gorgonia graph, for export to an nn.Backend.
type forward struct {
	inputs, params, states, outputs []named
	mask                            *G.Node // may be nil
	memory                          map[*G.Node][]float32
}

// replay describes the pass to a backend. Leaves that no output depends on, such as labels, are left out.
func (f forward) replay(to nn.Backend) (nn.Built, error) {
	l := newSchedule()
	for _, o := range f.outputs {
		if _, err := l.Want(o.node); err != nil {
			return nn.Built{}, err
		}
	}
	low, err := lower(l, f.memory)
	if err != nil {
		return nn.Built{}, err
	}
	r := &replay{to: to, low: low, values: make(map[program.Value]nn.Value)}
	var inputs, outputs []nn.Port
	for i, in := range f.inputs {
		if v, used := low.values[in.node]; used {
			value := r.leaf(nn.Input, strconv.Itoa(i), v)
			inputs = append(inputs, nn.Port{Value: value, Name: in.name, Column: i, Integer: isInteger(in.node)})
		}
	}
	declare := func(kind nn.Kind, leaves ...named) {
		for _, leaf := range leaves {
			if v, used := low.values[leaf.node]; used {
				r.leaf(kind, leaf.name, v)
			}
		}
	}
	declare(nn.Param, f.params...)
	declare(nn.State, f.states...)
	declare(nn.Mask, named{"mask", f.mask})
	if err := low.builder.Steps(r.step); err != nil {
		return nn.Built{}, err
	}
	for _, o := range f.outputs {
		outputs = append(outputs, nn.Port{Name: o.name, Value: r.value(low.values[o.node])})
	}
	return builtOf(inputs, outputs), r.err
}

// replay emits a program's operators to a backend.
type replay struct {
	to     nn.Backend
	low    *lowering
	values map[program.Value]nn.Value
	err    error // the first error from the backend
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

// value returns the backend's value for v. If v has been neither declared nor computed, value declares it as a
// constant.
func (r *replay) value(v program.Value) nn.Value {
	if known, ok := r.values[v]; ok {
		return known
	}
	return r.leaf(nn.Constant, fmt.Sprintf("constant_%d", v), v)
}

func (r *replay) step(o op.Op, in []program.Value, out program.Value) error {
	operands := make([]nn.Value, len(in))
	for i, v := range in {
		operands[i] = r.value(v)
	}
	if r.err == nil {
		r.values[out], r.err = emit(r.to, o, operands)
	}
	return r.err
}

// emit passes an operator to a backend, and returns its result.
func emit(to nn.Backend, o op.Op, operands []nn.Value) (out nn.Value, err error) {
	shapes := make([]op.Shape, len(operands))
	for i, v := range operands {
		shapes[i] = v.Shape
	}
	if out.Shape, err = o.Shape(shapes); err == nil {
		out.Of, err = to.Op(o, out.Shape, operands)
	}
	return out, err
}
