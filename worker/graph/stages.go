package graph

import "github.com/gorun-ml/gorun/worker"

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

// weights returns the parameters and states that the whole graph is bound to. A pipeline stage holds only some
// parameters, so params is then nil, which selects the initial values. An export gets the trained values from
// Session.Trained.
func (m *Model) weights() (params, states []worker.Tensor) {
	if m.staged {
		return nil, m.states
	}
	return m.Params(), m.Buffers()
}
