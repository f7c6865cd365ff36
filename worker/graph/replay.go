package graph

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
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

func (m *Model) replay(to nn.Backend, rows int) (built nn.Built, err error) {
	d, err := m.describe(rows)
	if err != nil {
		return built, err
	}
	net, memory, mask := d.Net, d.memory, d.mask
	l := newSchedule()
	if _, err := l.Want(net.Outputs); err != nil {
		return built, err
	}
	low, err := lower(l, memory)
	if err != nil {
		return built, err
	}
	r := &replay{to: to, rows: rows, low: low, values: make(map[program.Value]nn.Value)}
	for _, n := range net.Inputs {
		v, used := low.values[n]
		if !used {
			continue // as labels are not
		}
		if built.Input.Of != nil {
			return built, fmt.Errorf("the outputs need %s too: want one input", n.Name())
		}
		if built.Input, err = r.leaf(nn.Input, n.Name(), v, nil); err != nil {
			return built, err
		}
	}
	for i, n := range slices.Concat(net.Params, net.States) {
		kind := nn.Param
		if i >= len(net.Params) {
			kind = nn.State
		}
		if v, used := low.values[n]; used {
			if _, err := r.leaf(kind, n.Name(), v, memory[n]); err != nil {
				return built, err
			}
		}
	}
	if v, used := low.values[mask]; used {
		if _, err := r.leaf(nn.Mask, "mask", v, nil); err != nil {
			return built, err
		}
	}
	if err := low.builder.Steps(r.step); err != nil {
		return built, err
	}
	built.Output = r.values[low.values[net.Outputs]]
	return built, nil
}

// replay hands a program's operators to a backend.
type replay struct {
	to     nn.Backend
	rows   int
	low    *lowering
	values map[program.Value]nn.Value
}

func (r *replay) leaf(kind nn.Kind, name string, v program.Value, data []float32) (nn.Value, error) {
	shape := r.low.builder.Shape(v)
	of, err := r.to.Tensor(kind, name, shape, func(to []float32) { copy(to, data) })
	r.values[v] = nn.Value{Shape: shape, Of: of}
	return r.values[v], err
}

func (r *replay) step(o op.Op, in []program.Value, out program.Value) error {
	operands := make([]nn.Value, len(in))
	for i, v := range in {
		known, ok := r.values[v]
		if !ok {
			data := r.low.builder.Data(v)
			if data == nil {
				data = r.low.memory[v]
			}
			var err error
			if known, err = r.leaf(nn.Constant, fmt.Sprintf("constant_%d", v), v, data); err != nil {
				return err
			}
		}
		operands[i] = known
	}
	if to, ok := o.(op.Reshape); ok { // gorgonia's shapes have the rows in them
		if list := to.To.List(); len(list) > 0 && list[0] == r.rows && len(operands[0].Shape) > 0 && operands[0].Shape[0] == r.rows {
			o = op.Reshape{To: op.DimsOf(append([]int{0}, list[1:]...)...)}
		}
	}
	shape := r.low.builder.Shape(out)
	of, err := r.to.Op(o, shape, operands)
	r.values[out] = nn.Value{Shape: shape, Of: of}
	return err
}
