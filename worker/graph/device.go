package graph

import (
	"runtime"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/program"
)

// ComputeOn sets the device for later calls to Compile. See model.Model.ComputeOn.
func (m Model) ComputeOn(d program.Device) error {
	err := m.Model.ComputeOn(d)
	if _, onCPU := d.(program.CPU); onCPU || m.source == nil || err != nil {
		return err
	}
	if err := withGorgonia(m.source.bindings.collect); err != nil {
		return err
	}
	m.source.last = nil // the model now holds no graph
	aliasing.SetInSource(m, m.source.bindings.weightsReachable())
	return nil
}

// weightsReachable reports whether anything still refers to a node that is bound to a parameter or a state.
func (b *bindings) weightsReachable() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range 2 { // gorgonia's pools keep their nodes for one more cycle
		runtime.GC()
	}
	return slices.ContainsFunc(b.holders, func(h holder) bool { return h.variable == nil && h.node.Value() != nil })
}
