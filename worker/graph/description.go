package graph

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// source is a build function, and what all of its calls have in common.
type source struct {
	build  func(g *G.ExprGraph, rows int) (Net, error)
	frozen func(name string) bool // tensors that Freeze has named
}

// description is the result of one call of build: checked, and with its leaves bound to memory.
// Params and States correspond to params and states by position, and Losses has one value per row.
type description struct {
	Net
	graph          *G.ExprGraph
	rows           int
	params, states []worker.Tensor
	mask           *G.Node               // the rows' weights, all 1 at first
	seed           *G.Node               // the mask in the shape of Losses
	memory         map[*G.Node][]float32 // of inputs, parameters, states, the mask and the seed
}

// describe describes the graph for a number of rows, with the model's current weights. The caller must be
// within drawing.
func (m *Model) describe(rows int) (*description, error) {
	return m.source.describe(rows, m.Params(), m.Buffers())
}

// describe calls build and binds the graph to params and states. If they are nil, they are allocated and
// get the graph's initial values.
func (s *source) describe(rows int, params, states []worker.Tensor) (*description, error) {
	g := G.NewGraph()
	net, err := describe(freezing(s.build, s.frozen), g, rows)
	if err != nil {
		return nil, err
	}
	d := &description{Net: net, graph: g, rows: rows, params: params, states: states, memory: make(map[*G.Node][]float32)}
	if params == nil {
		if d.params, err = adopt(net.Params); err != nil {
			return nil, err
		}
		if d.states, err = adopt(net.States); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(bind(d.params, net.Params), bind(d.states, net.States)); err != nil {
		return nil, err
	}
	for i, n := range net.Params {
		d.memory[n] = kernels.As[float32](d.params[i].Data)
	}
	for i, n := range net.States {
		d.memory[n] = kernels.As[float32](d.states[i].Data)
	}
	for _, n := range net.Inputs {
		if err := d.let(n, make([]float32, n.Shape().TotalSize())); err != nil {
			return nil, err
		}
	}
	weights := make([]float32, rows)
	for i := range weights {
		weights[i] = 1
	}
	d.mask = Mask(g, rows)
	d.seed = G.NewTensor(g, tensor.Float32, net.Losses.Dims(), G.WithShape(net.Losses.Shape()...), G.WithName(maskName))
	return d, errors.Join(d.let(d.mask, weights), d.let(d.seed, weights))
}

// let binds a leaf to memory.
func (d *description) let(n *G.Node, data []float32) error {
	d.memory[n] = data
	if err := G.Let(n, dense(n.Shape(), data)); err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	return nil
}
