// Package model makes models that gorun trains of networks that are described by layers.
//
//	m, err := model.Of(nn.Net{…})
//
// It also has what any model needs whose steps are programs (package program), whoever has
// described them: package graph brings gorgonia's graphs to it.
package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Model is a network that can be trained. It implements worker.Model.
type Model struct {
	source  Source
	params  []worker.Tensor
	states  []worker.Tensor
	order   []int
	sparse  []int       // parameters whose gradients are
	grads   [][]float32 // where Backward writes them, if not in the model's memory
	seen    []float32   // by all of Batch.Learn, one after the other
	applied []op.Op     // Batch.Operators
	batch   *batch
	lookUps *lookUps       // nil without divided tables
	device  program.Device // that Compile prepares for
	host    program.CPU    // where that can't do it

	freezer   Freezer  // nil where nothing can be frozen
	frozen    []string // patterns
	optional  []string // states that Load does without
	changed   bool     // by Load
	base      *Base
	room      int64 // bytes that a step may take; 0 for any
	profiling bool
	sum       func(x []float32) error
	ended     func() error
	lender    func(pass worker.Loan) error

	network  *network                                                          // nil for a Source, until Take or Recompute
	unfilled func(given map[string][]float32) (params, states []worker.Tensor) // nil once they have memory
	cuts     map[string]worker.Cut
	sumParts func(x []float32) error
	wholeBy  func() ([]worker.Tensor, error)
	sketched *sketch // of a Source for two rows, so that each check of memory does not describe it again
	gathered *Model  // the whole of a divided model, once the program has used it
}

// Source describes one network for batches of any size. Params and states are nil at first,
// then what the first description had: it uses their memory. For a pipeline it is called again with nil
// params, to get their initial values, and with the states.
type Source func(rows int, params, states []worker.Tensor) (*Batch, error)

// Batch is a network for batches of one size.
type Batch struct {
	Params, States []worker.Tensor // trained, and learnt from what is seen
	Inputs         []worker.Tensor // where a batch goes
	Indices        []worker.Index  // of each of them
	Features       []int           // the inputs that the outputs are computed from; nil for the first
	Mask           []float32       // one weight a row
	Targets        *Targets        // nil unless the loss is a mean over targets that can be ignored
	Learn          []Learning
	Losses         int    // of what the training pass reads: one number a row
	Outputs        int    // of what the predicting pass reads
	Shape          []int  // of the outputs
	Order          []int  // in which gradients become final
	Sparse         []int  // parameters whose gradients are
	Base           *Base  // nil where the network starts from none
	Notice         string // what the user should know about how the network runs, if anything

	// Optional names the States that a file of weights may lack.
	Optional []string
	// Operators are those that the network applies to compute its outputs.
	Operators []op.Op

	lookUps *lookUps // nil without divided tables

	// Before is called before each pass, and After with each pass that has run. Either may be nil.
	Before func(training bool) error
	After  func(p Pass) error
	// Load prepares both passes to run on a device.
	Load func(on program.Device) (train, predict Pass, err error)
	// Scoring prepares a third pass, which reads the outputs as 0 and the losses as 1. The device is nil
	// where Otherwise stands in.
	Scoring func(on program.Device) (Pass, error)
	// Otherwise stands in where no program can be made, for the reason that it is given; nil
	// for nothing.
	Otherwise func(cause error) (train, predict Pass, notice string, err error)

	// Of a network that is on a tape:
	leaves []*node // of Params, then States
	cuts   map[string]worker.Cut
	uncut  []string
	chunks []*chunk // where it is a stage
}

// Learning is how states follow what a step has seen: a batch's mean and variance, for a batch
// norm.
type Learning struct {
	Wanted int // of what the training pass reads: a sum over the rows
	Size   int
	States [][]float32
	Update nn.Update
}

// batch is a Batch with its passes.
type batch struct {
	Batch
	rows    int
	train   Pass
	predict Pass
	score   Pass // nil until it is needed
	notice  string
	draw    op.Draw  // of the next Backward
	times   *profile // nil where nobody asked for it
	device  program.Device
}

var errNotCompiled = errors.New("the model was not compiled: call Compile with the number of rows first")

// New describes the network once, for two rows, to learn its parameters and their initial
// values.
func New(s Source) (*Model, error) {
	m := &Model{source: s, device: program.CPU{}}
	if err := m.compile(2); err != nil {
		return nil, err
	}
	m.batch = &batch{} // which nobody asked for
	return m, nil
}

// Params are the trainable tensors, in the order in which they were described.
func (m *Model) Params() []worker.Tensor {
	m.fill()
	return copied(m.params)
}

func copied(tensors []worker.Tensor) []worker.Tensor {
	tensors = append([]worker.Tensor{}, tensors...)
	for i, t := range tensors {
		tensors[i].Shape = slices.Clone(t.Shape)
	}
	return tensors
}

// BackwardOrder lists the parameters in the order in which Backward finishes their
// gradients: the last layer's first.
func (m *Model) BackwardOrder() []int { return slices.Clone(m.order) }

// SparseParams are the parameters of which Backward makes rows of a gradient.
func (m *Model) SparseParams() []int { return slices.Clone(m.sparse) }

// Rows is the number of rows a batch has now; 0 before Compile.
func (m *Model) Rows() int {
	if m.gathered != nil {
		return m.shown().batch.rows
	}
	return m.batch.rows
}

// Inputs are the tensors to fill before Backward or Forward; Compile replaces them.
func (m *Model) Inputs() []worker.Tensor { return m.shown().batch.Inputs }

// Mask weighs the rows' losses; Compile sets it to ones.
func (m *Model) Mask() []float32 { return m.shown().batch.Mask }

// Compile describes the network for batches of rows rows. Parameters keep their values and
// their memory. If it fails, the model stays as it was.
func (m *Model) Compile(rows int) error {
	if rows < 1 {
		return fmt.Errorf("compile graph for %d rows: need at least 1", rows)
	}
	if w, err := m.whole(rows); w != nil || err != nil {
		return err
	}
	if m.batch != nil && m.batch.rows == rows {
		return nil
	}
	if err := m.compile(rows); err != nil {
		return fmt.Errorf("compile graph for %d rows: %w", rows, err)
	}
	return nil
}

func (m *Model) compile(rows int) error {
	m.fill()
	described, err := m.source(rows, m.params, m.states)
	if err != nil {
		return err
	}
	if m.order != nil && !slices.Equal(described.Order, m.order) {
		return errors.New("the order of the gradients depends on the number of rows: build must describe the same network for any batch")
	}
	b := &batch{Batch: *described, rows: rows, draw: op.Draw{Train: true, Samples: make([]int, rows)}}
	for i := range rows {
		b.Mask[i], b.draw.Samples[i] = 1, i
	}
	if err := b.prepare(m.device, m.host, m.room); err != nil {
		return err
	}
	if err := m.batch.close(); err != nil {
		return err
	}
	b.train.Bind(m.grads)
	if m.profiling {
		b.profile()
	}
	m.adopt(described)
	m.batch = b
	return nil
}

// adopt takes over what a description says for any number of rows.
func (m *Model) adopt(b *Batch) {
	m.applied = b.Operators
	m.params, m.states, m.order, m.sparse = b.Params, b.States, b.Order, b.Sparse
	m.base, m.cuts, m.optional = b.Base, b.cuts, b.Optional
	m.lookUps = b.lookUps
	seen := 0
	for _, l := range b.Learn {
		seen += l.Size
	}
	m.seen = make([]float32, seen)
}

// prepare makes programs of the passes. Where the device lacks an operator, all runs on the
// processor.
func (b *batch) prepare(on program.Device, host program.CPU, room int64) (err error) {
	b.device, b.notice = on, b.Notice
	b.train, b.predict, err = b.Load(within(on, room))
	if lacks := (*program.UnsupportedError)(nil); errors.As(err, &lacks) {
		b.notice = fmt.Sprintf("the whole step runs on the processor and none of it on the GPU: %v", lacks)
		b.device = host
		b.train, b.predict, err = b.Load(within(host, room))
	}
	if b.device == program.Device(program.CPU{BFloat16: true}) && !gemm.Rounds() {
		b.notice = "this processor has no instructions for bfloat16 (AVX512-BF16): products are those of float32"
	}
	if err == nil || errors.As(err, new(refused)) || b.Otherwise == nil {
		return err
	}
	b.device = nil
	b.train, b.predict, b.notice, err = b.Otherwise(err)
	return err
}

// close gives back what memory is not the collector's. A nil batch has none.
func (b *batch) close() error {
	if b == nil || b.train == nil {
		return nil
	}
	err := errors.Join(b.train.Close(), b.predict.Close())
	if b.score != nil {
		err = errors.Join(err, b.score.Close())
	}
	return err
}

// Backward runs the network forwards and backwards. The gradient that ready gets is for
// reading, and gone when ready returns, unless BindGradients says where it lies. The loss is the sum of
// the rows' losses, each times its mask and, for a cross-entropy, times the fraction of its targets that count.
func (m *Model) Backward(ready func(param int, grad []float32)) (loss float64, err error) {
	if m, err = m.meant(); err != nil {
		return 0, err
	}
	b := m.batch
	if b.rows == 0 {
		return 0, errNotCompiled
	}
	d := b.draw
	d.Sum, d.SumParts, d.Ended = m.sum, m.sumParts, m.ended
	if err = m.run(b.train, d, ready); err != nil {
		return 0, err
	}
	if b.times != nil {
		b.times.runs++
	}
	losses, err := b.train.Read(b.Losses)
	if err != nil {
		return 0, fmt.Errorf("losses: %w", err)
	}
	return b.weighed(losses), b.look(m.seen)
}

// weighed is the sum of the rows' losses, each times its weight.
func (b *batch) weighed(losses []float32) (loss float64) {
	for i, w := range b.weights() {
		if w != 0 { // the loss of padding may be anything, NaN too
			loss += float64(w) * float64(losses[i])
		}
	}
	return loss
}

// FiniteGradient reports whether the gradient that ready is being called with is known to be
// finite, without reading it.
func (m *Model) FiniteGradient() bool { return m.batch.train.Finite() }

// Forward computes the outputs only. They are valid until the next call of the model.
func (m *Model) Forward() (outputs worker.Tensor, err error) {
	if m, err = m.meant(); err != nil {
		return outputs, err
	}
	b := m.batch
	if b.rows == 0 {
		return worker.Tensor{}, errNotCompiled
	}
	if err := m.run(b.predict, op.Draw{SumParts: m.sumParts}, nil); err != nil {
		return worker.Tensor{}, err
	}
	data, err := b.predict.Read(b.Outputs)
	if err != nil {
		return worker.Tensor{}, fmt.Errorf("outputs: %w", err)
	}
	return worker.Tensor{Name: "outputs", Shape: slices.Clone(b.Shape), Data: kernels.Of(data)}, nil
}

// BindGradients has Backward write the gradient of parameter i to grads[i] from now on, over
// Compile too; nil gives it memory of the model's again.
func (m *Model) BindGradients(grads [][]float32) {
	m.grads = grads
	if m.batch.train != nil {
		m.batch.train.Bind(grads)
	}
}

// Draw says what the random bits of the next Backward hang from.
func (m *Model) Draw(seed uint64, epoch int, samples []int) {
	if samples == nil {
		samples = []int{} // a rank may have none
	}
	m.batch.draw = op.Draw{Train: true, Seed: seed, Epoch: epoch, Samples: samples}
}

// SumBy says how Backward adds up numbers over all ranks.
func (m *Model) SumBy(sum func(x []float32) error) { m.sum = sum }

// EndBy has Backward ask between its operators whether to go on.
func (m *Model) EndBy(ended func() error) { m.ended = ended }

// Notice is what whoever runs the model should know: why it is slower than it could be, what
// its nn.Base says, or nothing.
func (m *Model) Notice() string {
	notices := []string{m.batch.notice, uncutNotice(m.batch.uncut)}
	if m.network != nil && m.network.Base != nil {
		notices = append(notices, m.network.Base.Notice)
	}
	return strings.Join(slices.DeleteFunc(notices, func(s string) bool { return s == "" }), "; ")
}

// ComputeOn has Compile prepare for a device from now on. What was compiled before is gone:
// call Compile.
func (m *Model) ComputeOn(d program.Device) error {
	if host, ok := d.(program.CPU); ok {
		m.host = host
	}
	err := m.batch.close()
	m.device, m.batch = d, &batch{}
	return err
}

// Device is what the model runs on since the last Compile. It is not what ComputeOn was given
// where that lacks an operator, as Notice says.
func (m *Model) Device() program.Device { return m.batch.device }
