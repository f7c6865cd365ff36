// Package graph turns gorgonia graphs into models that gorun trains.
//
// It is the only package that imports gorgonia, and it uses it as a language: gorgonia
// describes the network and differentiates its operators; the order of the backward pass,
// the memory and the execution are here. That is what lets a gradient leave for the other
// ranks while the rest of the backward pass still runs.
package graph

import (
	"errors"
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// Net is what a build function describes. All of it is float32.
type Net struct {
	// Inputs are where a batch goes. The first dimension of each is the rows.
	Inputs G.Nodes
	// Params are trained. Names and shapes identify them and must not depend on the rows;
	// their initial values come from gorgonia.WithInit, which must not depend on the rank.
	Params G.Nodes
	// States are like Params, and are learnt as Learn says, not from gradients.
	States G.Nodes
	Learn  []Learning
	// Losses has one number a row. A row's loss must depend on that row only: padding
	// relies on it.
	Losses *G.Node
	// Outputs is what Forward computes, rows × k.
	Outputs *G.Node
	// NamedOutputs are further outputs of the exported model, in the order of their names after Outputs.
	// If Outputs is among them, it has that name there, and otherwise "output".
	NamedOutputs map[string]*G.Node
}

// Learning is how states follow what a step has seen: a batch's mean and variance, for a batch
// norm.
type Learning struct {
	From   *G.Node // a sum over the rows, of one shape whatever their number
	States G.Nodes
	Update nn.Update
}

// Model is a gorgonia graph that can be trained. It implements worker.Model.
type Model struct {
	*model.Model
	net    *nn.Net // that it was made of, if not by build
	source *source // nil if it was made of net
}

// describing is held while a graph is described: gorgonia numbers the groups of its nodes
// (a Conv2d makes one) in a variable of its package.
var describing sync.Mutex

// New builds the graph once, for two rows, to learn its parameters and their initial
// values. (Of a single row gorgonia makes scalars here and there.) Build is called again
// by each Compile for another number of rows; its panics (gorgonia.Must, for one) come back
// as errors.
func New(build func(g *G.ExprGraph, rows int) (Net, error)) (*Model, error) {
	installProducts()
	s := &source{build: build}
	m, err := model.Freezable(func(frozen func(string) bool) model.Source {
		return func(rows int, params, states []worker.Tensor) (b *model.Batch, err error) {
			err = drawing(func() error {
				s.frozen = frozen
				d, err := s.describe(rows, params, states)
				if err == nil {
					b, err = d.batch()
				}
				return err
			})
			return b, err
		}
	})
	if err != nil {
		return nil, err
	}
	return &Model{Model: m, source: s}, nil
}

// drawing calls what works on a graph. gorgonia checks most of what it is given by panicking.
func drawing(work func() error) (err error) {
	describing.Lock()
	defer describing.Unlock()
	defer withoutStabilization()()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("gorgonia: %v", p)
		}
	}()
	return work()
}

// batch schedules the passes of the graph.
func (d *description) batch() (_ *model.Batch, err error) {
	net, memory, seed, states := d.Net, d.memory, d.seed, d.states
	b := &model.Batch{Params: d.params, States: states, Mask: memory[d.mask], Shape: net.Outputs.Shape().Clone()}
	for _, n := range net.Inputs {
		b.Inputs = append(b.Inputs, worker.Tensor{Name: n.Name(), Shape: n.Shape(), Data: kernels.Of(memory[n])})
	}
	b.Indices = indicesOf(d.graph, net.Inputs)

	train := newSchedule()
	if b.Losses, err = train.Want(net.Losses); err != nil {
		return nil, err
	}
	if b.Order, err = train.Backward(net.Losses, seed, net.Params); err != nil {
		return nil, err
	}
	for _, l := range net.Learn {
		wanted, err := train.Want(l.From)
		if err != nil {
			return nil, err
		}
		b.Learn = append(b.Learn, learningOf(l, wanted, net.States, states))
	}
	predict := newSchedule()
	if b.Outputs, err = predict.Want(net.Outputs); err != nil {
		return nil, err
	}
	b.Sparse = train.Sparse()
	b.Load = func(on program.Device) (t, p model.Pass, err error) {
		err = drawing(func() error {
			t, p, err = load(train, predict, memory, on)
			return err
		})
		return t, p, err
	}
	b.Scoring = func(on program.Device) (p model.Pass, err error) {
		err = drawing(func() error {
			score := newSchedule()
			if err := score.WantAll(net.Outputs, net.Losses); err != nil {
				return err
			}
			p, err = plan(score, memory, on)
			return err
		})
		return p, err
	}
	b.Notice = fallbackNotice(ancestors(net.Losses, net.Outputs))
	return b, nil
}

// load prepares both passes to run on a device.
func load(train, predict *schedule, leaves map[*G.Node][]float32, on program.Device) (t, p model.Pass, err error) {
	first, err := plan(train, leaves, on)
	if err != nil {
		return nil, nil, err
	}
	second, err := plan(predict, leaves, on)
	if err != nil {
		return nil, nil, errors.Join(err, first.Close())
	}
	return first, second, nil
}
