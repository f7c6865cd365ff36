package graph

import "github.com/gorun-ml/gorun/worker"

// Take makes the model one stage of a pipeline, or whole again. See model.Model.Take.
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

// weights returns the parameters and states that the whole graph is bound to. A stage has only some, so its
// parameters are nil, which stands for initial values. An export takes the trained values from Session.Trained.
func (m *Model) weights() (params, states []worker.Tensor) {
	if m.staged {
		return nil, m.states
	}
	return m.Params(), m.Buffers()
}
