package model

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

var (
	errSplit = errors.New("tensor parallelism (Split) supports only the layers of package nn, not gorgonia graphs: " +
		"use Stages or ShardParameters")
	errRead = errors.New("G.Read (or a Batch's After) can't be combined with Stages, because no rank computes all values: " +
		"remove it, and use the loss that Session.Train returns, or Session.Evaluate")
)

// origin holds the Source of the full, unpartitioned model. Every pipeline stage builds the full network from it,
// and all those builds use the tensors that are listed here.
type origin struct {
	describe Source
	params   []worker.Tensor // the full model's parameters, unallocated
	// states are the full model's states (buffers). The field bound names those that the user's program sets
	// itself, for example with gorgonia's Let. Every pipeline stage holds those states, and uses this memory for
	// them. The other entries only provide initial values.
	states []worker.Tensor
	bound  []string
}

// origin returns the origin of an unpartitioned model that was created from a Source.
func (m *Model) origin() *origin {
	o := &origin{describe: m.source, params: copied(m.params), states: m.states, bound: m.optional}
	for i := range o.params {
		o.params[i].Data = kernels.Vector{Type: kernels.Float32}
	}
	return o
}

// whole builds the full network, so that its graph can be traced. If params is nil, the parameters get their
// initial values. Otherwise params and states are the tensors of one pipeline stage. To save memory, the parameters
// of all other stages then overlap in one scratch buffer.
func (o *origin) whole(rows int, params, states []worker.Tensor) (*Batch, error) {
	if params == nil {
		return o.describe(rows, nil, o.states)
	}
	all, largest := copied(o.params), 0
	for _, t := range all {
		largest = max(largest, op.Shape(t.Shape).Size())
	}
	block := make([]float32, largest+len(all))
	for i, t := range all {
		all[i].Data = kernels.Of(block[i:][:op.Shape(t.Shape).Size()]) // a trace identifies tensors by their addresses
	}
	return o.describe(rows, replaced(all, params), replaced(o.states, states))
}

// replaced returns a copy of the first list in which each tensor is replaced by the tensor of the same name in the
// second list, if there is one.
func replaced(all, some []worker.Tensor) []worker.Tensor {
	named := make(map[string]worker.Tensor, len(some))
	for _, t := range some {
		named[t.Name] = t
	}
	all = slices.Clone(all)
	for i, t := range all {
		if other, ok := named[t.Name]; ok {
			all[i] = other
		}
	}
	return all
}

// boundStates returns the states whose values the user's program sets itself, for example with gorgonia's Let.
func (o *origin) boundStates() []worker.Tensor {
	return slices.DeleteFunc(slices.Clone(o.states), func(t worker.Tensor) bool { return !slices.Contains(o.bound, t.Name) })
}

// describeSource implements network.describe for an unpartitioned model that was created from a Source. It uses the
// Source's own backward pass.
func (n network) describeSource(rows int, params, states []worker.Tensor) (*Batch, error) {
	if params == nil {
		states = n.source.states
	}
	b, err := n.source.describe(rows, params, states)
	if err != nil {
		return nil, err
	}
	for _, t := range slices.Concat(b.Params, b.States) {
		data := kernels.As[float32](t.Data)
		b.leaves = append(b.leaves, &node{
			name: t.Name, shape: t.Shape, data: data, initial: copying(data), bound: slices.Contains(b.Optional, t.Name),
		})
	}
	if n.recompute {
		err = addRecomputation(b)
	}
	return b, err
}
