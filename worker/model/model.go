// Package model turns a neural network into a model that gorun can train. Start with [Of], which takes a network
// defined with package nn:
//
//	m, err := model.Of(nn.Net{…})
//
// The resulting [Model] implements worker.Model. It differentiates the network automatically and compiles its
// forward and backward passes for the CPU or a GPU. It supports tensor parallelism, pipeline parallelism, parameter
// sharding (FSDP) and activation checkpointing. On the CPU, it skips the padding at the end of a sequence wherever
// that cannot change a result.
//
// Most programs pass the model to package worker, and call few of its methods themselves: [Model.Load] reads
// pretrained weights, [Model.Freeze] excludes layers from training, and [Model.Compile], [Model.Inputs] and
// [Model.Forward] run inference. Throughout the package, "rows" is the batch size and a "state" is what PyTorch
// calls a buffer.
//
// [New], [Source], [Batch] and [Pass] are for other front ends that compile networks to programs (see package
// program). Package graph uses them for gorgonia graphs.
package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Model is a trainable network. It implements worker.Model.
type Model struct {
	tracker
	source  Source
	params  []worker.Tensor
	states  []worker.Tensor
	order   []int
	sparse  []int       // indices of the parameters with sparse gradients
	grads   [][]float32 // gradient buffers set by BindGradients, or nil
	seen    []float32   // the batch statistics of all Batch.Learn entries, concatenated
	applied []op.Op     // Batch.Operators
	batch   *batch
	lookUps *lookUps       // nil without row-sharded embedding tables
	device  program.Device // the device that Compile targets
	host    program.CPU    // the fallback if device cannot run the program

	freezer     Freezer  // set by Freezable
	frozen      []string // patterns passed to Freeze
	optional    []string // states that may be missing from a file passed to Load
	changed     bool     // Load has changed the weights
	base        *Base
	memoryLimit int64 // memory limit of a step in bytes; 0 for no limit
	profiling   bool
	targetsOnly bool // set by ScoreTargetsOnly
	sum         func(x []float32) error
	ended       func() error
	runSharded  func(pass worker.Loan) error

	network *network // nil for a Source, until Take or Recompute is called
	// unfilled allocates and initializes the tensors. It is nil once they are allocated.
	unfilled   func(given map[string][]float32) (params, states []worker.Tensor)
	cuts       map[string]worker.Cut
	sumParts   func(x []float32) error
	wholeBy    func() ([]worker.Tensor, error)
	sketched   *sketch     // cached two-row sketch of a Source, so that memory checks don't rebuild it
	sourceUses tensor.Uses // of a Source's weights
	gathered   *Model      // the full model, gathered when the user's program first calls a sharded model
}

type tracker = aliasing.Tracker

// A Source builds a network for a batch size of rows. In the first call, params and states are nil. In later calls
// they are the tensors that the first call returned, and the Source must reuse their memory. With pipeline
// parallelism, the Source is also called with nil params and the existing states, to get the parameters' initial
// values.
type Source func(rows int, params, states []worker.Tensor) (*Batch, error)

// A Batch is a network built for one batch size: its tensors, and the functions that compile its passes. It is not
// a batch of data.
type Batch struct {
	Params, States []worker.Tensor // trainable parameters, and buffers that get no gradients
	Inputs         []worker.Tensor // tensors that receive the data of a batch
	Indices        []worker.Index  // valid index range of each input
	Features       []int           // the inputs that the outputs depend on; nil means the first input
	Mask           []float32       // one weight per row
	Targets        *Targets        // nil unless the loss is a mean over targets that can be ignored
	Learn          []Learning
	Losses         int    // Pass.Read index of the per-row losses in the training pass
	Outputs        int    // Pass.Read index of the outputs in the inference pass
	Shape          []int  // shape of the outputs
	Order          []int  // parameter indices, in the order in which their gradients become ready
	Sparse         []int  // indices of the parameters with sparse gradients
	Base           *Base  // nil without pretrained weights
	Notice         string // optional message for the user about how the network runs

	// Optional names the States that may be missing from a weights file.
	Optional []string
	// Operators lists the operators that compute the network's outputs.
	Operators []op.Op

	lookUps *lookUps // nil without row-sharded embedding tables

	// Before is called before each pass, and After is called after each successful pass. Either may be nil.
	Before func(training bool) error
	After  func(p Pass) error
	// Load prepares the training and inference passes to run on a device.
	Load func(on program.Device) (train, predict Pass, err error)
	// Scoring prepares the evaluation pass for Model.Score. In that pass, Read(0) returns the outputs and Read(1)
	// the losses. The device is nil if the model uses the fallback passes of Batch.Otherwise.
	Scoring func(on program.Device) (Pass, error)
	// Otherwise, if not nil, provides fallback passes when the network cannot be compiled to a program. Its
	// argument is the compilation error.
	Otherwise func(cause error) (train, predict Pass, notice string, err error)

	// The remaining fields are set only for a network that was recorded on a tape.
	leaves []*node // the nodes of Params, followed by those of States
	cuts   map[string]worker.Cut
	uncut  []string
	chunks []*chunk // set for a pipeline stage
	// scoringTargets replaces Scoring after Model.ScoreTargetsOnly, unless it is nil.
	scoringTargets func(on program.Device) (Pass, error)
}

// Learning describes how states are updated from batch statistics. For example, a batch norm updates its running
// statistics from the mean and variance of each batch.
type Learning struct {
	Wanted int // Pass.Read index of the statistics in the training pass; they are a sum over rows
	Size   int
	States [][]float32
	Update nn.Update
}

// batch is a Batch together with the training, inference and scoring passes that were compiled for it.
type batch struct {
	Batch
	rows    int
	train   Pass
	predict Pass
	scores  [2]Pass // the passes of Scoring and scoringTargets; compiled on first use
	notice  string
	draw    op.Draw  // for the next Backward call
	times   *profile // nil unless profiling is enabled
	device  program.Device
}

var errNotCompiled = errors.New("the model was not compiled: call Compile with the number of rows first")

// New returns a model for the network that s builds. It builds the network once, with a batch size of 2, to find
// the parameters and their initial values.
func New(s Source) (*Model, error) {
	m := &Model{source: s, device: program.CPU{}}
	aliasing.SetInSource(m, true)
	if err := m.compile(2); err != nil {
		return nil, err
	}
	m.sourceUses = programUses(m.batch.predict, m.params)
	m.batch = &batch{} // discard the two-row batch; the caller must call Compile
	return m, nil
}

// Params returns the trainable parameters, in the order in which they were declared. The caller may read and change
// them between steps. On a GPU that takes copies (see worker.State.ResidentWeights), so get shapes from Outline.
func (m *Model) Params() []worker.Tensor {
	m.fill()
	m.borrowFromGPU()
	aliasing.MarkReturned(&m.tracker)
	return copied(m.params)
}

// borrowFromGPU makes the parameters' host memory current and writable, if a GPU is training them.
func (m *Model) borrowFromGPU() {
	if gpu, ok := m.device.(gpuhandle.GPU); ok {
		gpuhandle.HooksOf(gpu).Lend()
	}
}

func copied(tensors []worker.Tensor) []worker.Tensor {
	tensors = append([]worker.Tensor{}, tensors...)
	for i, t := range tensors {
		tensors[i].Shape = slices.Clone(t.Shape)
	}
	return tensors
}

// BackwardOrder returns the parameter indices in the order in which Backward completes their gradients, starting
// with the last layer.
func (m *Model) BackwardOrder() []int { return slices.Clone(m.order) }

// SparseParams returns the indices of the parameters for which Backward produces sparse (row-wise) gradients.
func (m *Model) SparseParams() []int { return slices.Clone(m.sparse) }

// Rows returns the current batch size, or 0 before Compile.
func (m *Model) Rows() int {
	if m.gathered != nil {
		return m.activeOrSelf().batch.rows
	}
	return m.batch.rows
}

// Inputs returns the tensors to fill before calling Backward or Forward. Compile replaces them.
func (m *Model) Inputs() []worker.Tensor { return m.activeOrSelf().batch.Inputs }

// Mask returns the weight of each row's loss. The caller may modify it. Compile initializes it with ones.
func (m *Model) Mask() []float32 { return m.activeOrSelf().batch.Mask }

// Compile builds the network for a batch size of rows. Parameters keep their values and their memory. If Compile
// fails, the model is unchanged.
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
		return errors.New("the order of the gradients depends on the batch size: " +
			"build must describe the same network for every batch size")
	}
	b := &batch{Batch: *described, rows: rows, draw: op.Draw{Train: true, Samples: make([]int, rows)}}
	for i := range rows {
		b.Mask[i], b.draw.Samples[i] = 1, i
	}
	if err := b.prepare(m.device, m.host, m.memoryLimit); err != nil {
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

// adopt copies the properties of b that do not depend on the batch size into m.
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

// prepare compiles the training and inference passes for the given device. If the device lacks an operator, the
// whole step runs on the host CPU instead. The argument room is the memory limit in bytes, and applies only on the
// CPU.
func (b *batch) prepare(on program.Device, host program.CPU, room int64) (err error) {
	b.device, b.notice = on, b.Notice
	b.train, b.predict, err = b.Load(withMemoryLimit(on, room))
	if lacks := (*program.UnsupportedError)(nil); errors.As(err, &lacks) {
		b.notice = fmt.Sprintf("the whole step runs on the CPU instead of the GPU: %v", lacks)
		b.device = host
		b.train, b.predict, err = b.Load(withMemoryLimit(host, room))
	}
	if on == program.Device(program.CPU{BFloat16: true}) && !gemm.Rounds() {
		b.notice = "this CPU has no bfloat16 instructions (AVX512-BF16): matrix multiplications use float32"
	}
	if err == nil || errors.As(err, new(loadError)) || b.Otherwise == nil {
		return err
	}
	b.device = nil
	b.train, b.predict, b.notice, err = b.Otherwise(err)
	return err
}

// close closes the batch's passes, which frees memory that is not garbage collected, such as GPU memory. The batch
// may be nil.
func (b *batch) close() error {
	if b == nil || b.train == nil {
		return nil
	}
	err := errors.Join(b.train.Close(), b.predict.Close(), b.closeChunks())
	for _, score := range b.scores {
		if score != nil {
			err = errors.Join(err, score.Close())
		}
	}
	return err
}

// Backward runs the forward and backward passes, and calls ready with each parameter's gradient as soon as it is
// complete. The gradient is read-only. It is valid only until ready returns, unless BindGradients has provided its
// memory.
//
// The returned loss is the weighted sum of the rows' losses. A row's weight is its Mask value. For a cross-entropy
// loss, the weight is also multiplied by the fraction of the row's targets that are not ignored.
func (m *Model) Backward(ready func(param int, grad []float32)) (loss float64, err error) {
	if m, err = m.active(); err != nil {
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
	return b.weightedLoss(losses), b.readStatistics(m.seen)
}

// weightedLoss returns the weighted sum of the rows' losses.
func (b *batch) weightedLoss(losses []float32) (loss float64) {
	for i, w := range b.weights() {
		if w != 0 { // the loss of a padding row may be anything, including NaN
			loss += float64(w) * float64(losses[i])
		}
	}
	return loss
}

// FiniteGradient reports whether the gradient in the current call to ready is known to be finite. It does not read
// the gradient. It implements worker.FiniteChecker.
func (m *Model) FiniteGradient() bool { return m.batch.train.Finite() }

// Forward runs inference and returns the outputs. They are valid until the next call on the model.
func (m *Model) Forward() (outputs worker.Tensor, err error) {
	if m, err = m.active(); err != nil {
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

// BindGradients makes Backward write the gradient of parameter i to grads[i]. The binding persists across calls to
// Compile. If grads is nil, the model uses its own memory again.
func (m *Model) BindGradients(grads [][]float32) {
	m.grads = grads
	if m.batch.train != nil {
		m.batch.train.Bind(grads)
	}
}

// Draw sets the seed, epoch and sample IDs that determine the randomness, such as dropout masks, of the next
// Backward call. It implements worker.Seeder.
func (m *Model) Draw(seed uint64, epoch int, samples []int) {
	if samples == nil {
		samples = []int{} // a rank may have no samples
	}
	m.batch.draw = op.Draw{Train: true, Seed: seed, Epoch: epoch, Samples: samples}
}

// SumBy sets the all-reduce that Backward uses to sum values over all ranks, as synchronized batch norms do. It
// implements worker.AllReduceUser.
func (m *Model) SumBy(sum func(x []float32) error) { m.sum = sum }

// EndBy sets a cancellation check. Backward calls ended between operators, and stops if it returns an error.
func (m *Model) EndBy(ended func() error) { m.ended = ended }

// Notice returns a message for the user, or "" if there is none. It explains why the model runs more slowly than it
// could, and includes the Notice of the network's nn.Base.
func (m *Model) Notice() string {
	notices := []string{m.batch.notice, uncutNotice(m.batch.uncut)}
	if m.network != nil && m.network.Base != nil {
		notices = append(notices, m.network.Base.Notice)
	}
	return strings.Join(slices.DeleteFunc(notices, func(s string) bool { return s == "" }), "; ")
}

// ComputeOn sets the device for later calls to Compile. It discards the compiled passes, so Compile must be called
// again.
func (m *Model) ComputeOn(d program.Device) error {
	if host, ok := d.(program.CPU); ok {
		m.host = host
	}
	err := m.batch.close()
	m.device, m.batch = d, &batch{}
	return err
}

// Device returns the device that the last Compile call used. If the device passed to ComputeOn lacks an operator,
// Device returns the CPU instead, and Notice gives the reason.
func (m *Model) Device() program.Device { return m.batch.device }
