package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker"
)

// Freezer makes the Source of a network in which some tensors are frozen: such parameters are among its
// States, and such states are not learnt.
type Freezer func(frozen func(name string) bool) Source

// Freezable is New for a network that Freeze can be called on.
func Freezable(f Freezer) (*Model, error) {
	m, err := New(f(func(string) bool { return false }))
	if err == nil {
		m.freezer = f
	}
	return m, err
}

// Freeze keeps layers or single tensors as they are: "conv1", "blocks.*.norm", "*.running_*". They get no
// gradients, and become Buffers. A batch norm with frozen statistics normalises by them, as in evaluation.
// Those of an nn.Base stay in its file instead.
// Call it before worker.Run: tensors keep their values, and get new memory.
func (m *Model) Freeze(patterns ...string) error {
	switch {
	case m.freezer == nil && m.described().source != nil:
		return errors.New("freezing: this model was made by model.New: use model.Freezable")
	case m.Rows() > 0:
		return worker.BadInput(errors.New("freezing: the model is compiled already: call Freeze before worker.Run"))
	case m.base != nil && m.changed:
		return worker.BadInput(errors.New("freezing: what is frozen is read from the network's Base, and not from what Load has read: call Freeze before Load"))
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
	next, err := m.freezing(frozen)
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

// freezing is a new model of the same network and role, in which what the patterns name is frozen.
func (m *Model) freezing(patterns []string) (*Model, error) {
	n := m.described()
	n.frozen = patterns
	if n.source == nil {
		next := new(Model)
		return next, next.become(n)
	}
	if divided(n.role) {
		return nil, worker.BadInput(errors.New("freezing: the graph is divided into stages already: call Freeze before worker.Run"))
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

// matches says whether a pattern names a tensor, or a layer that it is in.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		whole, _ := path.Match(pattern, name) // a bad pattern matches nothing
		within, _ := path.Match(pattern+".*", name)
		return whole || within
	})
}

// checkPatterns refuses a pattern that names nothing, which is most likely mistyped.
func checkPatterns(all []worker.Tensor, patterns []string) error {
	var layers []string
	for _, t := range all {
		if layer, _, _ := strings.Cut(t.Name, "."); !slices.Contains(layers, layer) {
			layers = append(layers, layer)
		}
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(all, func(t worker.Tensor) bool { return matches([]string{pattern}, t.Name) }) {
			return fmt.Errorf("%q names nothing in the model, whose layers are %s", pattern, strings.Join(layers, ", "))
		}
	}
	return nil
}
