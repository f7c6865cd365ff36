package graph

import (
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
)

// Take restricts the model to the pipeline stage given by r, or restores the whole model. See model.Model.Take.
func (m *Model) Take(r worker.Role) error {
	if m.source != nil && !m.staged {
		m.states = m.Buffers()
	}
	err := m.Model.Take(r)
	if err == nil {
		m.staged = r.Stages > 1
	}
	return err
}

// weights returns the parameters and states to bind the full graph to. If the model is a pipeline stage, it holds
// only some of the parameters, so weights returns nil params and the graph gets its initial values. Exports are not
// affected, because they take the trained values from Session.Trained.
func (m *Model) weights() (params, states []worker.Tensor) {
	if m.staged {
		return nil, m.states
	}
	return aliasing.Params(m), m.Buffers()
}
