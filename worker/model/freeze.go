package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker"
)

// A Freezer builds a variant of a network with some tensors excluded from training. It returns a Source in which
// every tensor for which frozen(name) is true is frozen. The Source must list frozen parameters among its States,
// and must not update frozen states.
type Freezer func(frozen func(name string) bool) Source

// Freezable is like New, but the returned model supports Freeze.
func Freezable(f Freezer) (*Model, error) {
	m, err := New(f(func(string) bool { return false }))
	if err == nil {
		m.freezer = f
	}
	return m, err
}

// Freeze excludes layers or individual tensors from training, like requires_grad=False in PyTorch. The patterns are
// globs such as "conv1", "blocks.*.norm" or "*.running_*".
//
// Frozen parameters get no gradients and move from Params to Buffers, except that those of an nn.Base stay in its
// file. A batch norm with frozen running statistics always uses them, as in evaluation.
//
// Call Freeze before worker.Run. Tensors keep their values but are reallocated.
func (m *Model) Freeze(patterns ...string) error {
	switch {
	case m.freezer == nil && m.described().source != nil:
		return errors.New("freezing: this model was made by model.New: use model.Freezable")
	case m.Rows() > 0:
		return worker.BadInput(errors.New("freezing: the model is already compiled: call Freeze before worker.Run"))
	case m.base != nil && m.changed:
		return worker.BadInput(errors.New("freezing: frozen weights come from the network's Base, " +
			"so the values from Load would be lost: call Freeze before Load"))
	}
	all, err := m.outlines()
	if err != nil {
		return err
	}
	if err := checkPatterns(all, patterns); err != nil {
		return worker.BadInput(fmt.Errorf("freezing: %w", err))
	}
	frozen := slices.Concat(m.frozen, patterns)
	if !slices.ContainsFunc(m.params, func(t worker.Tensor) bool { return !matches(frozen, t.Name) }) {
		return worker.BadInput(fmt.Errorf("freezing %s leaves nothing to train", strings.Join(frozen, ", ")))
	}
	next, err := m.withFrozen(frozen)
	if err != nil {
		return err
	}
	if m.unfilled == nil {
		values := map[string][]byte{}
		for _, t := range m.tensors() {
			values[t.Name] = t.Data.Bytes
		}
		for _, t := range next.tensors() {
			copy(t.Data.Bytes, values[t.Name])
		}
	}
	next.freezer, next.frozen, next.device, next.host, next.profiling = m.freezer, frozen, m.device, m.host, m.profiling
	next.sumParts = m.sumParts
	*m = *next
	return nil
}

// withFrozen returns a new model with the same network and mesh coordinate, in which the tensors that match
// patterns are frozen.
func (m *Model) withFrozen(patterns []string) (*Model, error) {
	n := m.described()
	n.frozen = patterns
	if n.source == nil {
		next := new(Model)
		return next, next.setNetwork(n)
	}
	if divided(n.role) {
		return nil, worker.BadInput(errors.New("freezing: the graph is already split into pipeline stages: call Freeze before worker.Run"))
	}
	next, err := New(m.freezer(func(name string) bool { return matches(patterns, name) }))
	if err == nil && n.recompute {
		err = next.Recompute()
	}
	return next, err
}

func (m *Model) tensors() []worker.Tensor {
	m.fill()
	return slices.Concat(m.params, m.states)
}

// matches reports whether one of the glob patterns matches the named tensor or a layer that contains it.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		whole, _ := path.Match(pattern, name) // a bad pattern matches nothing
		within, _ := path.Match(pattern+".*", name)
		return whole || within
	})
}

// checkPatterns returns an error if a glob pattern matches none of the tensors or their layers, which is most
// likely a typo.
func checkPatterns(all []worker.Tensor, patterns []string) error {
	var layers []string
	for _, t := range all {
		if layer, _, _ := strings.Cut(t.Name, "."); !slices.Contains(layers, layer) {
			layers = append(layers, layer)
		}
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(all, func(t worker.Tensor) bool { return matches([]string{pattern}, t.Name) }) {
			return fmt.Errorf("%q matches nothing in the model, whose layers are %s", pattern, strings.Join(layers, ", "))
		}
	}
	return nil
}
