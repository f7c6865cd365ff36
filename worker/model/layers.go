package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Of is a model of a network that is described by layers. Its inputs are one of the
// network's Input and one of its Loss's targets. Parameters get their memory and their initial values
// when they are first asked for, so that a rank that takes a part never holds the whole.
func Of(net nn.Net) (*Model, error) {
	m := &Model{device: program.CPU{}}
	err := m.become(network{Net: net, given: map[string][]float32{}})
	switch {
	case err == nil:
		return m, nil
	case net.Base != nil: // which comes from files that the user has named
		return nil, worker.BadInput(cause(err))
	}
	return nil, err
}

// cause is an error of outline without its number of rows, which nobody has asked for.
func cause(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// describe is a Source whose tensors have no memory at first.
func (n network) describe(rows int, params, states []worker.Tensor) (*Batch, error) {
	frozen := func(name string) bool { return matches(n.frozen, name) }
	t := &tape{known: params != nil, frozen: frozen, role: n.role, applied: make(map[call]*node)}
	t.mask = t.node(node{name: "mask", shape: op.Shape{rows}, data: make([]float32, rows)})
	t.params.given, t.states.given = params, states
	built, err := n.Build(t, rows)
	if err != nil {
		return nil, err
	}
	b, err := t.batch(built)
	if err != nil {
		return nil, err
	}
	b.cuts, b.uncut = built.Cuts, built.Uncut
	b.leaves = slices.Concat(t.params.nodes, t.states.nodes)
	b.Base, err = t.base(n.Base)
	return b, err
}

// fill is the parameters and states of an outline with memory, and with their initial values unless others
// are given.
func (b *Batch) fill(given map[string][]float32) (params, states []worker.Tensor) {
	all := slices.Concat(b.Params, b.States)
	for i, n := range b.leaves {
		if whole, ok := given[n.name]; ok {
			all[i].Data = kernels.Of(b.cuts[n.name].Take(whole))
			continue
		}
		data := make([]float32, n.shape.Size())
		n.initial(data)
		all[i].Data = kernels.Of(data)
	}
	return slices.Clip(all[:len(b.Params)]), all[len(b.Params):]
}

// batch schedules the passes of what the tape holds.
func (t *tape) batch(built nn.Built) (*Batch, error) {
	if len(t.params.nodes) == 0 {
		return nil, errors.New("the network has no parameters: there is nothing to train")
	}
	b := &Batch{Params: t.params.tensors(), States: t.states.tensors(), Mask: t.mask.data, Learn: t.learn}
	for _, v := range []nn.Value{built.Input, built.Target} {
		n := v.Of.(*node)
		b.Inputs = append(b.Inputs, worker.Tensor{Name: n.name, Shape: n.shape, Data: kernels.Of(n.data)})
	}
	b.Indices = t.indices(built.Input.Of.(*node), built.Target.Of.(*node))
	losses, outputs := built.Loss.Of.(*node), built.Output.Of.(*node)
	seed := t.mask
	if !losses.shape.Equal(seed.shape) {
		seed = t.node(node{name: "mask", shape: losses.shape, data: t.mask.data})
	}
	var err error
	train := autodiff.New(t)
	if b.Losses, err = train.Want(losses); err != nil {
		return nil, err
	}
	if b.Order, err = train.Backward(losses, seed, t.params.nodes); err != nil {
		return nil, err
	}
	for i, from := range t.seen {
		if b.Learn[i].Wanted, err = train.Want(from); err != nil {
			return nil, err
		}
	}
	predict := autodiff.New(t)
	if b.Outputs, err = predict.Want(outputs); err != nil {
		return nil, err
	}
	b.Shape, b.Sparse = outputs.shape, train.Sparse()
	b.Scoring = func(on program.Device) (Pass, error) {
		score := autodiff.New(t)
		if err := score.WantAll(outputs, losses); err != nil {
			return nil, err
		}
		return plan(score, on)
	}
	b.Load = func(on program.Device) (Pass, Pass, error) {
		first, err := plan(train, on)
		if err != nil {
			return nil, nil, err
		}
		second, err := plan(predict, on)
		if err != nil {
			return nil, nil, errors.Join(err, first.Close())
		}
		return first, second, nil
	}
	return b, nil
}

// plan makes a program of a schedule.
func plan(s *autodiff.Schedule[*node], on program.Device) (*Planned, error) {
	var b program.Builder
	values := make(map[*node]program.Value)
	memory := make(map[program.Value][]float32)
	for _, e := range s.Entries {
		n := e.Node
		if e.Announce {
			b.Announce(values[n], e.Param)
			continue
		}
		if n.op == nil {
			values[n] = b.External(n.name, n.shape)
			memory[values[n]] = n.data
			continue
		}
		in := make([]program.Value, len(n.in))
		for i, o := range n.in {
			in[i] = values[o]
		}
		var err error
		if n.saver == none {
			values[n], err = b.Apply(n.op, in...)
		} else {
			values[n], err = b.ApplyTo(n.op, in[n.saver], in...)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.place(), err)
		}
	}
	var wanted []program.Value
	for _, n := range s.Wanted {
		b.Want(values[n])
		wanted = append(wanted, values[n])
	}
	return Plan(&b, memory, wanted, on)
}

// leaves are the parameters, or the states, of a network.
type leaves struct {
	given []worker.Tensor // whose memory is used
	nodes []*node
}

func (l *leaves) tensors() []worker.Tensor {
	tensors := make([]worker.Tensor, len(l.nodes))
	for i, n := range l.nodes {
		tensors[i] = worker.Tensor{Name: n.name, Shape: n.shape, Data: kernels.Of(n.data)}
	}
	return tensors
}

// add gives the next leaf its memory. That is what an earlier description had there; the first has none.
func (l *leaves) add(n *node, known bool, initial func([]float32)) error {
	i := len(l.nodes)
	l.nodes = append(l.nodes, n)
	if !known {
		n.initial = initial
		return nil
	}
	if i >= len(l.given) || l.given[i].Name != n.name || !slices.Equal(l.given[i].Shape, n.shape) {
		return fmt.Errorf("parameter %s %v was not there before: names and shapes must not depend on the rows", n.name, n.shape)
	}
	n.data = kernels.As[float32](l.given[i].Data)
	return nil
}
