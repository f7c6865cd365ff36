package model

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
)

var _ worker.Splittable = (*Model)(nil)

// network is the definition of a model, together with this rank's mesh coordinate (its tensor-parallel shard and
// pipeline stage). The definition is either a network of nn layers or a Source. For a Source, the graph is
// recovered from its compiled programs (see trace).
type network struct {
	nn.Net
	source   *origin         // builds the full model; nil for nn layers
	sketched *sketch         // cached two-row sketch of the source, or nil
	held     []worker.Tensor // parameters to bind a sketch of the source to, since the user's program may read its nodes
	frozen   []string        // patterns passed to Freeze
	role     worker.Role
	// recompute enables activation checkpointing for the whole network.
	recompute bool
	// given holds the full tensors that the user's program has set with Load or through Params. They replace the
	// initial values at every mesh coordinate.
	given map[string][]float32
}

// described returns a copy of the model's network.
func (m *Model) described() network {
	if m.network == nil {
		return network{source: m.origin(), frozen: m.frozen, given: map[string][]float32{}}
	}
	return *m.network
}

// divided reports whether a rank at mesh coordinate r holds only a part of the model.
func divided(r worker.Role) bool { return r.Parts > 1 || r.Stages > 1 }

// whole returns the network without its partitioning into shards and stages, and without the tensor values that the
// user's program has set.
func (n network) whole() network { return network{Net: n.Net, source: n.source, frozen: n.frozen} }

// outline builds the network without allocating its tensors. Batch.fill allocates them.
func (n network) outline() (*Batch, error) {
	b, err := n.describe(2, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("compile graph for 2 rows: %w", err)
	}
	return b, nil
}

// setNetwork replaces the model's network with n. The tensors are allocated and initialized on first use.
func (m *Model) setNetwork(n network) error {
	b, err := n.outline()
	if err != nil {
		return err
	}
	if err := m.batch.close(); err != nil {
		return err
	}
	m.adopt(b)
	m.network, m.source, m.unfilled = &n, n.describe, b.fill
	m.batch, m.grads = &batch{}, nil
	return nil
}

// fill allocates and initializes the parameters and states, unless that has been done.
func (m *Model) fill() {
	if m.unfilled == nil {
		return
	}
	m.params, m.states = m.unfilled(m.network.given)
	m.unfilled = nil
	if !divided(m.network.role) {
		clear(m.network.given) // the values have been copied into the tensors
	}
}

// Take restricts the model to the tensor-parallel shard and pipeline stage that r selects. The zero Role restores
// the full model. The tensors are reallocated, and each is set to its slice of the values that the full model had
// before training. Call Compile afterwards. If Take fails, the model is unchanged.
//
// The full model is never in memory, except for the tensors that the program has set with Load or through Params.
func (m *Model) Take(r worker.Role) error {
	switch {
	case !divided(r) && (m.network == nil || !divided(m.network.role)):
		return nil
	case r.Part < 0 || r.Part >= max(r.Parts, 1):
		return fmt.Errorf("tensor-parallel shard %d of %d is out of range", r.Part, r.Parts)
	}
	next := m.described()
	wasWhole := !divided(next.role)
	next.role = r
	var err error
	if m.unfilled == nil && wasWhole {
		if next.given, err = m.changes(); err != nil {
			return err
		}
	}
	if err = m.setNetwork(next); err != nil {
		return worker.BadInput(fmt.Errorf("partitioning the model: %w", cause(err)))
	}
	return nil
}

// changes returns the tensors of an unpartitioned model that differ from their initial values.
func (m *Model) changes() (map[string][]float32, error) {
	b, err := m.described().whole().outline()
	if err != nil {
		return nil, err
	}
	changed := map[string][]float32{}
	for i, t := range m.tensors() {
		initial := make([]float32, t.Data.Len())
		b.leaves[i].initial(initial)
		if !bytes.Equal(t.Data.Bytes, kernels.Of(initial).Bytes) {
			changed[t.Name] = kernels.As[float32](t.Data)
		}
	}
	return changed, nil
}

// outlines returns the names and shapes of the full model's tensors. The tensors may be unallocated.
func (m *Model) outlines() ([]worker.Tensor, error) {
	if m.network == nil || !divided(m.network.role) {
		return slices.Concat(m.params, m.states), nil
	}
	if o := m.network.source; o != nil {
		return slices.Concat(o.params, o.states), nil
	}
	b, err := m.network.whole().outline()
	if err != nil {
		return nil, err
	}
	return slices.Concat(b.Params, b.States), nil
}

// set assigns the full (unsharded) values to the named parameter or state. A partitioned model copies only the
// shard that it holds, if any.
func (m *Model) set(name string, values kernels.Vector) {
	own := slices.Concat(m.params, m.states)
	i := slices.IndexFunc(own, func(t worker.Tensor) bool { return t.Name == name })
	if m.network == nil || m.unfilled == nil && !divided(m.network.role) {
		kernels.Convert(own[i].Data, values)
		return
	}
	whole := make([]float32, values.Len())
	kernels.Convert(kernels.Of(whole), values)
	m.network.given[name] = whole
	if m.unfilled == nil && i >= 0 {
		copy(kernels.As[float32](own[i].Data), m.cuts[name].Take(whole))
	}
}

// Cuts describes which slice of each full tensor this rank holds under tensor parallelism. It returns one entry for
// each tensor in Params, followed by one for each tensor in Buffers (which includes frozen parameters).
func (m *Model) Cuts() []worker.Cut {
	var cuts []worker.Cut
	for _, t := range slices.Concat(m.params, m.states) {
		cuts = append(cuts, m.cuts[t.Name])
	}
	return cuts
}

// SumParts sets the in-place all-reduce over the tensor-parallel shards of this pipeline stage. Backward, Forward
// and Score use it. It must give bitwise identical results on all shards.
func (m *Model) SumParts(sum func(x []float32) error) { m.sumParts = sum }

// Part returns the tape's tensor-parallel shard index and degree.
func (t *tape) Part() (part, parts int) { return t.role.Part, t.role.Parts }

// uncutNotice returns a message that lists the layers that tensor parallelism cannot shard.
func uncutNotice(layers []string) string {
	const few = 5
	if len(layers) == 0 {
		return ""
	}
	named := strings.Join(layers[:min(len(layers), few)], ", ")
	if len(layers) > few {
		named += fmt.Sprintf(" and %d more", len(layers)-few)
	}
	return "Split cannot shard these layers, so they are replicated on every tensor-parallel rank: " + named
}
