package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Of returns a trainable model for a network of nn layers. The model has two inputs: the network's Input and the
// targets of its Loss. Parameters are allocated and initialized on first use, so a rank that trains one shard or
// pipeline stage never holds the whole model.
func Of(net nn.Net) (*Model, error) {
	m := &Model{device: program.CPU{}}
	err := m.setNetwork(network{Net: net, given: map[string][]float32{}})
	switch {
	case err == nil:
		return m, nil
	case net.Base != nil: // the Base comes from user-supplied files, so this is an input error
		return nil, worker.BadInput(cause(err))
	}
	return nil, err
}

// cause unwraps an error from network.outline. This drops the prefix that names the batch size, which the user did
// not choose.
func cause(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// describe builds the network for a batch size of rows, and serves as the model's Source. If params is nil, the
// tensors are not allocated.
func (n network) describe(rows int, params, states []worker.Tensor) (*Batch, error) {
	if n.source != nil && !divided(n.role) {
		return n.describeSource(rows, params, states)
	}
	first, err := n.chunkStarts()
	if err != nil {
		return nil, err
	}
	t, built, err := n.record(rows, params, states)
	if err != nil {
		return nil, err
	}
	if n.recompute {
		t.outline(built).markBlocks()
	}
	var b *Batch
	held := func(*node) bool { return true }
	if n.role.Stages > 1 {
		b, held, err = t.stage(built, first, params, states)
	} else {
		b, err = t.batch(built, n.Base != nil && n.Base.Frozen)
	}
	if err != nil {
		return nil, err
	}
	b.cuts, b.uncut = built.Cuts, built.Uncut
	b.Operators = built.Output.Of.(*node).operators()
	b.leaves = slices.Concat(t.params.nodes, t.states.nodes)
	b.Base, err = t.base(n.Base, held)
	return b, err
}

// targetInput is the index of the targets among the inputs of a network of nn layers.
const targetInput = 1

// record records the network on a tape. The tensors of a pipeline stage are allocated later, when it is known which
// ones the stage holds.
func (n network) record(rows int, params, states []worker.Tensor) (*tape, nn.Built, error) {
	if n.source != nil {
		if n.role.Parts > 1 {
			return nil, nn.Built{}, errSplit
		}
		t, built, err := retrace(n.source, rows, params, states)
		if err == nil {
			t.role = n.role
		}
		return t, built, err
	}
	frozen := func(name string) bool { return matches(n.frozen, name) }
	t := &tape{known: params != nil && n.role.Stages < 2, frozen: frozen, role: n.role, applied: make(map[call]*node)}
	t.mask = t.node(node{name: "mask", shape: op.Shape{rows}, data: make([]float32, rows)})
	t.params.given, t.states.given = params, states
	built, err := n.Build(t, rows)
	if err != nil {
		return t, built, err
	}
	t.inputs, t.weights = nodesOf([]nn.Value{built.Input, built.Target}), t.mask
	if built.Loss.Of.(*node).meanOver(t.inputs[targetInput]) {
		t.weights = t.node(node{name: "mask", shape: op.Shape{rows}, data: make([]float32, rows)})
	}
	return t, built, nil
}

// fill allocates the parameters and states of a Batch that was built without memory. Each tensor takes its values
// from the entry with its name in the map, or else from its initializer.
func (b *Batch) fill(given map[string][]float32) (params, states []worker.Tensor) {
	all := slices.Concat(b.Params, b.States)
	for i, n := range b.leaves {
		if n.bound {
			copy(n.data, given[n.name])
			delete(given, n.name) // the user's program may set it again
			continue
		}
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

// batch returns the Batch of the recorded network, with its training, inference and scoring passes scheduled. A
// network without parameters is an error unless frozen is set. In that case the training pass computes losses but
// no gradients.
func (t *tape) batch(built nn.Built, frozen bool) (*Batch, error) {
	if len(t.trained()) == 0 && !frozen {
		return nil, errors.New("the network has no parameters: there is nothing to train")
	}
	b := t.bare()
	b.Learn = t.learn
	losses, outputs := built.Loss.Of.(*node), built.Output.Of.(*node)
	var err error
	train := autodiff.New(t)
	if b.Losses, err = train.Want(losses); err != nil {
		return nil, err
	}
	forward := len(train.Entries)
	if b.Order, err = train.Backward(losses, t.seed(losses), t.trained()); err != nil {
		return nil, err
	}
	if err := t.lookUp(b, built.Input, built.Target); err != nil {
		return nil, err
	}
	for i, from := range t.seen {
		if b.Learn[i].Wanted, err = train.Want(from); err != nil {
			return nil, err
		}
	}
	train.Entries = slices.Concat(train.Entries[:forward], recomputed(train, forward))
	predict := autodiff.New(t)
	if b.Outputs, err = predict.Want(outputs); err != nil {
		return nil, err
	}
	b.Shape, b.Sparse = outputs.shape, train.Sparse()
	trim := t.trimmings(built)
	scoring := func(with *trimming) func(program.Device) (Pass, error) {
		return func(on program.Device) (Pass, error) {
			score := autodiff.New(t)
			if err := score.WantAll(outputs, losses); err != nil {
				return nil, err
			}
			return plan(score, on, with)
		}
	}
	b.Scoring = scoring(trim.score)
	if trim.targets != nil {
		b.scoringTargets = scoring(trim.targets)
	}
	b.Load = func(on program.Device) (Pass, Pass, error) {
		first, err := plan(train, on, trim.train)
		if err != nil {
			return nil, nil, err
		}
		second, err := plan(predict, on, trim.predict)
		if err != nil {
			return nil, nil, errors.Join(err, first.Close())
		}
		return first, second, nil
	}
	return b, nil
}

// seed returns the gradient with which the backward pass starts: each row's loss weight, in the shape of the
// losses.
func (t *tape) seed(losses *node) *node {
	if losses.shape.Equal(t.weights.shape) {
		return t.weights
	}
	return t.node(node{name: "mask", shape: losses.shape, data: t.weights.data})
}

// leaves is a list of a network's leaf tensors of one kind: its parameters, its states or its frozen pretrained
// tensors.
type leaves struct {
	given []worker.Tensor // existing tensors whose memory the nodes reuse
	nodes []*node
}

func (l *leaves) tensors() []worker.Tensor {
	tensors := make([]worker.Tensor, len(l.nodes))
	for i, n := range l.nodes {
		tensors[i] = worker.Tensor{Name: n.name, Shape: n.shape, Data: kernels.Of(n.data)}
	}
	return tensors
}

// add appends the leaf n. The flag known tells whether l.given holds the tensors from an earlier build of the
// network. If so, n reuses the memory of its counterpart there. Otherwise n stays unallocated.
func (l *leaves) add(n *node, known bool, initial func([]float32)) error {
	i := len(l.nodes)
	l.nodes = append(l.nodes, n)
	if !known {
		n.initial = initial
		return nil
	}
	if i >= len(l.given) || l.given[i].Name != n.name || !slices.Equal(l.given[i].Shape, n.shape) {
		return fmt.Errorf("parameter %s %v was not in the previous build: names and shapes must not depend on the batch size", n.name, n.shape)
	}
	n.data = kernels.As[float32](l.given[i].Data)
	return nil
}
