package graph

import (
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Of is a model of a network that is described by layers. A program that needs nothing else of
// this package calls model.Of, which does the same without gorgonia.
func Of(net nn.Net) (*Model, error) {
	m, err := model.Of(net)
	if err != nil {
		return nil, err
	}
	return &Model{Model: m, net: &net}, nil
}

// Layers is the network that Of was given; false for a model that gorgonia describes.
func (m *Model) Layers() (nn.Net, bool) {
	if m.net == nil {
		return nn.Net{}, false
	}
	return *m.net, true
}
