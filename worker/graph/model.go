// Package graph turns gorgonia graphs into models that gorun trains.
//
// It is the only package that imports gorgonia, and it uses it as a language: gorgonia
// describes the network and differentiates its operators; the order of the backward pass,
// the memory and the execution are here. That is what lets a gradient leave for the other
// ranks while the rest of the backward pass still runs.
package graph

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// Net is what a build function describes. All of it is float32, but inputs may be integers.
//
// A node that has a value and is listed nowhere is frozen: it keeps the value of the first call of build
// until gorgonia.Let changes it, and is sent to other ranks and saved like a parameter.
type Net struct {
	// Inputs are where a batch goes. The first dimension of each is the rows.
	Inputs G.Nodes
	// Params are trained. Names and shapes identify them and must not depend on the rows;
	// their initial values come from gorgonia.WithInit, on rank 0.
	Params G.Nodes
	// States are like Params, and are learnt as Learn says, not from gradients.
	States G.Nodes
	Learn  []Learning
	// Losses has one number a row, or is a scalar: a weighted sum of means and sums over the rows, and of
	// penalties. A row's loss must depend on that row only, because ranks share the rows of a batch.
	// If it is the result of op.CrossEntropyIndex, the loss is the mean over the targets that count.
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

	staged bool            // the model is one stage of a pipeline
	states []worker.Tensor // of the whole model, if it is staged
}

// describing is held while a graph is described: gorgonia numbers the groups of its nodes
// (a Conv2d makes one) in a variable of its package.
var describing sync.Mutex

// New builds the graph for a few rows, to learn its parameters and their initial values and to
// check it. Build is called again by each Compile for another number of rows; its panics
// (gorgonia.Must, for one) come back as errors.
func New(build func(g *G.ExprGraph, rows int) (Net, error)) (*Model, error) {
	installProducts()
	s := &source{build: build}
	m, err := model.Freezable(func(frozen func(string) bool) model.Source {
		return func(rows int, params, states []worker.Tensor) (b *model.Batch, err error) {
			err = drawing(func() error {
				s.frozen = frozen
				d, err := s.describeAtLeast(rows, params, states)
				if err == nil {
					b, err = s.batchOf(d, rows)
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

// batchOf schedules the passes of a graph. The batch uses the first rows of the description's rows.
func (s *source) batchOf(d *description, rows int) (*model.Batch, error) {
	outputs, losses, err := d.trim(rows)
	if err != nil {
		return nil, err
	}
	memory := d.memory
	b := &model.Batch{Params: d.params, States: d.states, Mask: memory[d.mask][:rows], Shape: outputs.Shape().Clone()}
	for _, n := range d.Inputs {
		shape := n.Shape()
		shape[0] = rows
		b.Inputs = append(b.Inputs, worker.Tensor{Name: n.Name(), Shape: shape, Data: kernels.Of(memory[n][:shape.TotalSize()])})
	}
	b.Indices = indicesOf(ancestors(d.roots()...), d.Inputs)
	if input := meanOver(d.Losses, d.Inputs); input >= 0 {
		weights := make([]float32, d.rows)
		if err := d.let(d.seed, weights); err != nil {
			return nil, err
		}
		b.Targets = &model.Targets{Input: input, Weights: weights[:rows]}
	}
	b.Features = d.features()
	b.Optional = s.survey.shared

	train := newSchedule()
	if b.Losses, err = train.Want(d.Losses); err != nil {
		return nil, err
	}
	if err := d.wantReads(train); err != nil {
		return nil, err
	}
	if b.Order, err = train.Backward(d.Losses, d.seed, d.Params); err != nil {
		return nil, err
	}
	b.Order = s.keepOrder(train, d.Params, b.Order)
	for _, l := range d.Learn {
		wanted, err := train.Want(l.From)
		if err != nil {
			return nil, err
		}
		b.Learn = append(b.Learn, learningOf(l, wanted, d.States, d.states))
	}
	predict := newSchedule()
	if b.Outputs, err = predict.Want(outputs); err != nil {
		return nil, err
	}
	if err := d.keepReads(predict); err != nil {
		return nil, err
	}
	b.Sparse = train.Sparse()
	notices := append(d.notices, fallbackNotice(ancestors(d.roots()...)))
	b.Notice = strings.TrimSuffix(strings.Join(notices, "; "), "; ")

	schedules := make(map[model.Pass]*schedule)
	b.Before = func(training bool) error { return s.prepare(d, rows, training) }
	if len(d.reads) > 0 {
		b.After = func(p model.Pass) error { return s.deliver(d, schedules[p], p) }
	}
	b.Load = func(on program.Device) (t, p model.Pass, err error) {
		err = drawing(func() error {
			t, p, err = load(train, predict, memory, on)
			return err
		})
		schedules[t], schedules[p] = train, predict
		return t, p, err
	}
	b.Scoring = func(on program.Device) (p model.Pass, err error) {
		score := newSchedule()
		err = drawing(func() error {
			if err := errors.Join(score.WantAll(outputs, losses), d.keepReads(score)); err != nil {
				return err
			}
			p, err = plan(score, memory, on)
			return err
		})
		schedules[p] = score
		return p, err
	}
	b.Operators = applied(d.results())
	return b, nil
}

// prepare brings the leaves of a graph up to date before a pass over its first rows.
func (s *source) prepare(d *description, rows int, training bool) error {
	if err := s.bindings.prepare(d.rows); err != nil {
		return worker.BadInput(err)
	}
	d.pad(rows)
	samples := 1.0 // a sample is evaluated as if it were a batch
	if training {
		samples = cmp.Or(float64(s.batch), d.samples(), 1)
	}
	d.scaleTerms(samples)
	return nil
}

// SetBatchSize tells the model how many samples all ranks have in the next step, which a summed loss
// depends on. Sessions call it. Until it is called, the batch is the model's own unmasked rows.
func (m *Model) SetBatchSize(samples int) {
	if m.source != nil {
		m.source.batch = samples
	}
}

// BoundNodes returns the names of the Buffers that hold frozen nodes, after applying any calls of
// gorgonia.Let to them.
func (m *Model) BoundNodes() []string {
	if m.source == nil {
		return nil
	}
	_ = m.source.bindings.collect() // the next pass reports the error
	return slices.Clone(m.source.survey.shared)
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
