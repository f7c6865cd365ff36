package model

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

var (
	errSplit = errors.New("only the layers of package nn can be split, and no gorgonia graph: use Stages or ShardParameters")
	errRead  = errors.New("G.Read (or a Batch's After) can't be combined with Stages, because no rank computes all values: " +
		"remove it, and use the loss that Session.Train returns, or Session.Evaluate")
)

// origin is a Source with what all of its descriptions share, in any role.
type origin struct {
	describe Source
	params   []worker.Tensor // of the whole model, without memory
	// states are those of the whole model. The ones that bound names are set by the program, as by gorgonia's Let:
	// every stage holds them, and always in this memory. The others provide initial values.
	states []worker.Tensor
	bound  []string
}

// origin returns the origin of a whole model that was made from a Source.
func (m *Model) origin() *origin {
	o := &origin{describe: m.source, params: copied(m.params), states: m.states, bound: m.optional}
	for i := range o.params {
		o.params[i].Data = kernels.Vector{Type: kernels.Float32}
	}
	return o
}

// whole describes the whole network for a trace. If params is nil, the parameters get their initial values.
// Otherwise the given tensors are a stage's, and the parameters of other stages share one block of memory.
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
		all[i].Data = kernels.Of(block[i:][:op.Shape(t.Shape).Size()]) // a trace tells them apart by their addresses
	}
	return o.describe(rows, replaced(all, params), replaced(o.states, states))
}

// replaced returns a copy of all in which some tensors take the places of those with the same names.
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

// boundStates returns the states that the program sets.
func (o *origin) boundStates() []worker.Tensor {
	return slices.DeleteFunc(slices.Clone(o.states), func(t worker.Tensor) bool { return !slices.Contains(o.bound, t.Name) })
}

// describeSource is describe for the whole model of a Source, which keeps its own backward pass.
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
		err = recomputing(b)
	}
	return b, err
}
