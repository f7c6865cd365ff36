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

// network holds the description of a model in one role: layers, or else a Source whose programs are traced.
type network struct {
	nn.Net
	source   *origin         // of the whole model; nil for layers
	sketched *sketch         // of the source for two rows, if that is known
	held     []worker.Tensor // parameters that a sketch of the source is bound to, since the program may read its nodes
	frozen   []string        // patterns
	role     worker.Role
	// recompute has all blocks computed again in the backward pass.
	recompute bool
	// given are the whole tensors that the program has set, by Load or through Params. They take the
	// place of initial values in every role.
	given map[string][]float32
}

// described returns a copy of the model's network.
func (m *Model) described() network {
	if m.network == nil {
		return network{source: m.origin(), frozen: m.frozen, given: map[string][]float32{}}
	}
	return *m.network
}

// divided reports whether a role has less than the whole model.
func divided(r worker.Role) bool { return r.Parts > 1 || r.Stages > 1 }

// whole is the same network in no role, with its own initial values.
func (n network) whole() network { return network{Net: n.Net, source: n.source, frozen: n.frozen} }

// outline describes the network's tensors and takes no memory for their numbers: Batch.fill does.
func (n network) outline() (*Batch, error) {
	b, err := n.describe(2, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("compile graph for 2 rows: %w", err)
	}
	return b, nil
}

// become has the model be a network, whose tensors get memory and values when they are first needed.
func (m *Model) become(n network) error {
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

// fill gives parameters and states their memory and their initial values, unless they have them.
func (m *Model) fill() {
	if m.unfilled == nil {
		return
	}
	m.params, m.states = m.unfilled(m.network.given)
	m.unfilled = nil
	if !divided(m.network.role) {
		clear(m.network.given) // the tensors have them now
	}
}

// Take has the model be one rank's share of the whole from now on, or the whole again for the zero Role.
// Its tensors are new, and start from the whole model's values before training, cut. Call Compile then.
// If it fails, the model stays as it was.
//
// The whole is never in memory, but for the tensors that the program has set by Load or through Params.
func (m *Model) Take(r worker.Role) error {
	switch {
	case !divided(r) && (m.network == nil || !divided(m.network.role)):
		return nil
	case r.Part < 0 || r.Part >= max(r.Parts, 1):
		return fmt.Errorf("there is no part %d of %d", r.Part, r.Parts)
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
	if err = m.become(next); err != nil {
		return worker.BadInput(fmt.Errorf("dividing the model: %w", cause(err)))
	}
	return nil
}

// changes are the tensors of a whole model that are not at their initial values.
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

// outlines are the names and shapes of the whole model's tensors. They may have no memory.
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

// set gives a tensor of the whole model its values, as far as this role has it.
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

// Cuts say what this rank has of each of Params, and then of Buffers, among which frozen parameters are.
func (m *Model) Cuts() []worker.Cut {
	var cuts []worker.Cut
	for _, t := range slices.Concat(m.params, m.states) {
		cuts = append(cuts, m.cuts[t.Name])
	}
	return cuts
}

// SumParts says how Backward, Forward and Score add up numbers over the parts of this stage, in place.
// All parts must get the same bits.
func (m *Model) SumParts(sum func(x []float32) error) { m.sumParts = sum }

// Part is which of how many parts the tape holds.
func (t *tape) Part() (part, parts int) { return t.role.Part, t.role.Parts }

// uncutNotice names the layers that gain nothing from a division.
func uncutNotice(layers []string) string {
	const few = 5
	if len(layers) == 0 {
		return ""
	}
	named := strings.Join(layers[:min(len(layers), few)], ", ")
	if len(layers) > few {
		named += fmt.Sprintf(" and %d more", len(layers)-few)
	}
	return "Split can't cut these layers, so each part holds and computes them whole: " + named
}
