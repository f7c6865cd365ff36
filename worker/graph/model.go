// Package graph compiles gorgonia graphs into models that gorun can train on many ranks.
//
// Start with [New]. It takes a function that builds the graph for a given batch size and returns a [Net], which
// lists the inputs, parameters, losses and outputs. [Solver] adapts a gorgonia solver, and [Between] selects part
// of an existing graph for export. To keep your own training loop, use package dist, which runs an existing graph
// on a [Machine].
//
// gorgonia is used only to describe the network. gorun orders the backward pass, plans the memory and runs the
// operators. It can therefore overlap the all-reduce of finished gradients with the rest of the backward pass.
//
// In this package, "rows" is the batch dimension: one row is one sample.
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
	"github.com/gorun-ml/gorun/worker/internal/blas"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// A Net tells gorun which nodes of a graph are the network's inputs, parameters, loss and outputs. All nodes must
// be float32, except that inputs may be integers.
//
// A node that has a value but is not listed is frozen. It keeps its value from the first call of build until
// gorgonia.Let changes it. Like a parameter, it is sent to other ranks and saved in checkpoints.
type Net struct {
	// Inputs are the nodes that receive a batch. The first dimension of each is the batch dimension.
	Inputs G.Nodes
	// Params are the trainable parameters. They are identified by name and shape, which must not depend on the
	// number of rows. Their initial values come from gorgonia.WithInit on rank 0.
	Params G.Nodes
	// States are like Params, but are updated by the rules in Learn instead of by gradients.
	States G.Nodes
	Learn  []Learning
	// Losses is either a vector with one loss per row or a scalar. A scalar must be a weighted sum of means over
	// the rows, sums over the rows, and penalty terms. A row's loss must depend only on that row, because a batch
	// is split across ranks. If Losses is the result of op.CrossEntropyIndex, the loss is the mean over the targets
	// that are not ignored.
	Losses *G.Node
	// Outputs is the result that Forward computes, with shape rows × k.
	Outputs *G.Node
	// NamedOutputs are additional outputs of the exported model. They follow Outputs, sorted by name. If the
	// Outputs node is in the map, it is exported under that name, and otherwise as "output".
	NamedOutputs map[string]*G.Node
}

// A Learning is a rule that updates states from the data of a training step, such as the running mean and variance
// of a batch norm.
type Learning struct {
	From   *G.Node // a sum over the rows, whose shape does not depend on the batch size
	States G.Nodes
	Update nn.Update
}

// A Model is a trainable gorgonia graph. It implements worker.Model.
type Model struct {
	*model.Model
	net    *nn.Net // set if the model was created by Of
	source *source // set if the model was created by New

	staged bool            // the model is one stage of a pipeline
	states []worker.Tensor // of the whole model, if it is staged
}

// gorgoniaMu is held while a graph is built, because gorgonia numbers its node groups with a package-level
// variable. Each Conv2d creates such a group.
var gorgoniaMu sync.Mutex

// New returns a model for the graph that build creates. It calls build with a small number of rows to find the
// parameters and their initial values and to validate the graph. Compile calls build again for each new number of
// rows. A panic in build, such as one from gorgonia.Must, is returned as an error.
func New(build func(g *G.ExprGraph, rows int) (Net, error)) (*Model, error) {
	blas.Install()
	s := &source{build: build}
	m, err := model.Freezable(func(frozen func(string) bool) model.Source {
		return func(rows int, params, states []worker.Tensor) (b *model.Batch, err error) {
			err = withGorgonia(func() error {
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

// withGorgonia calls work, which uses a gorgonia graph, with gorgoniaMu held. It converts panics to errors, because
// gorgonia reports most invalid arguments by panicking.
func withGorgonia(work func() error) (err error) {
	gorgoniaMu.Lock()
	defer gorgoniaMu.Unlock()
	defer withoutStabilization()()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("gorgonia: %v", p)
		}
	}()
	return work()
}

// batchOf returns the model.Batch for a batch size of rows, with the passes of graph d scheduled. The graph may
// have been built for more rows, in which case the Batch uses the leading rows.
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
	b.Optional = s.analysis.shared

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
		err = withGorgonia(func() error {
			t, p, err = load(train, predict, memory, on)
			return err
		})
		schedules[t], schedules[p] = train, predict
		return t, p, err
	}
	b.Scoring = func(on program.Device) (p model.Pass, err error) {
		score := newSchedule()
		err = withGorgonia(func() error {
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

// prepare readies the graph d for a pass, by updating its variables, its padding rows and the coefficients of its
// loss terms. The argument rows is the number of leading rows that hold samples.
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

// SetBatchSize sets the global batch size of the next step, which is needed to scale a summed loss. Sessions call
// it. Until it is called, the batch size is the number of the model's own unmasked rows.
func (m *Model) SetBatchSize(samples int) {
	if m.source != nil {
		m.source.batch = samples
	}
}

// BoundNodes returns the names of the Buffers that the program can set with gorgonia.Let. These are leaf nodes that
// the Net doesn't list (see Net). BoundNodes first copies the values of any pending Let calls into the buffers.
func (m *Model) BoundNodes() []string {
	if m.source == nil {
		return nil
	}
	_ = m.source.bindings.collect() // the next pass reports the error
	return slices.Clone(m.source.analysis.shared)
}

// load compiles the training and inference schedules, and loads both on a device.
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
