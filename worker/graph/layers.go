package graph

import (
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Of returns a model for a network built from the layers of package nn. If you need nothing else from this package,
// call model.Of, which does the same without importing gorgonia.
func Of(net nn.Net) (*Model, error) {
	m, err := model.Of(net)
	if err != nil {
		return nil, err
	}
	return &Model{Model: m, net: &net}, nil
}

// Layers returns the network that was passed to Of. It returns false for a model created by New.
func (m *Model) Layers() (nn.Net, bool) {
	if m.net == nil {
		return nn.Net{}, false
	}
	return *m.net, true
}
