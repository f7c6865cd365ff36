package worker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Tensor is a named array that is kept in sync across ranks. Data aliases the owner's memory.
type Tensor struct {
	Name  string
	Shape []int
	Data  kernels.Vector
}

// Rows is the sparse gradient of an embedding table. It stores only the rows that may be nonzero.
type Rows struct {
	Width int // elements per row
	// Packed holds the rows back to back. Each row is stored as its index in the table, followed by Width values.
	Packed []float32
}

// Len returns the number of rows.
func (r Rows) Len() int { return tensor.Rows(r).Len() }

// At returns the table index and the gradient of the i-th row.
func (r Rows) At(i int) (number int, grad []float32) { return tensor.Rows(r).At(i) }

// A Model is a trainable network. Package graph turns a gorgonia graph into a Model, and any other network can
// implement these methods directly. A Model is used by one goroutine at a time.
type Model interface {
	// Params returns the trainable tensors, in the same order on every rank. Compile must not move their memory.
	Params() []Tensor
	// BackwardOrder returns the parameter indices in the order in which Backward completes their gradients.
	BackwardOrder() []int
	// Compile prepares the model for batches of the given number of rows. It preserves the parameter values.
	Compile(rows int) error
	// Rows returns the argument of the last call to Compile.
	Rows() int
	// Inputs returns the buffers that a batch is written to: one matrix with Rows rows per input.
	Inputs() []Tensor
	// Mask returns one weight per row: 1 for a sample, 0 for padding.
	Mask() []float32
	// Backward runs the forward and backward passes and returns the sum of the per-row losses, each multiplied by
	// its mask. It calls ready once per parameter, as soon as that gradient is final. grad is valid until ready
	// returns.
	Backward(ready func(param int, grad []float32)) (loss float64, err error)
	// Forward computes the outputs for the current inputs. The result has Rows rows.
	Forward() (outputs Tensor, err error)
}

// An Observer is a Model with buffers that are updated from the data rather than from gradients, such as the
// running statistics of batch normalization. The buffers are synchronized and saved with the parameters. They
// change only when a step is applied, identically on all ranks.
type Observer interface {
	Model
	// Buffers returns the buffers. Compile must not move their memory.
	Buffers() []Tensor
	// Observed returns the statistics of the last Backward call, summed over the rows and weighted by the mask. Its
	// length must not depend on the number of rows.
	Observed() []float32
	// Absorb updates the buffers from a step's statistics, summed over all ranks. samples is the number of samples
	// in the sum.
	Absorb(sum []float32, samples int)
}

// A Scorer is a Model that can compute its loss without training. Validation uses it to report the loss.
type Scorer interface {
	Model
	// Score is like Forward, but also returns the loss of each row.
	Score() (outputs Tensor, losses []float32, err error)
}

// A GradientBinder is a Model that can write its gradients directly into the communication buffers. The gradients
// of other models are copied there.
type GradientBinder interface {
	Model
	// BindGradients makes Backward write the gradient of parameter i to grads[i]. The binding survives later calls
	// to Compile. Backward passes that memory to ready and must not access it afterwards. If grads is nil, the
	// model uses its own memory again. The model also uses its own memory for each nil entry, such as that of a
	// Sparse parameter.
	BindGradients(grads [][]float32)
}

// FiniteChecker is a Model that can report that a gradient is finite, which saves a scan for NaN and infinity.
type FiniteChecker = Sure

// Sure is the original name of [FiniteChecker], which documents it.
type Sure interface {
	Model
	// FiniteGradient reports whether the gradient currently being passed to ready is known to contain no NaN or
	// infinity. False means unknown.
	FiniteGradient() bool
}

// Sparse is a Model with large embedding tables of which each step uses only a few rows. Such a parameter has two
// dimensions, and ready receives its gradient in the format of Rows.Packed, in which a row index may repeat. Only
// those rows are sent, clipped and updated. The optimizer must be a SparseOptimizer.
type Sparse interface {
	Model
	// SparseParams returns the indices of the parameters with sparse gradients. The result must not depend on the
	// batch size.
	SparseParams() []int
}

// HasIndexInputs is a Model with inputs that hold indices, such as class labels or embedding rows. Their values are
// range-checked as samples are read.
type HasIndexInputs = Indexed

// Indexed is the original name of [HasIndexInputs], which documents it.
type Indexed interface {
	Model
	// Indices returns the valid index range of each of the model's inputs, as of the last Compile.
	Indices() []Index
}

// An Index describes the valid values of an input: the integers in [0, Below).
type Index struct {
	Below    int    // exclusive upper bound; 0 allows any value
	Negative bool   // negative values are also allowed, and mean "ignore"
	What     string // what is indexed, for messages, such as "classes"
}

// Seeder is a Model with random operations, such as dropout, that receives its seed from the session.
type Seeder = Drawer

// Drawer is the original name of [Seeder], which documents it.
type Drawer interface {
	Model
	// Draw sets the values from which the next Backward derives its random numbers. The random numbers must depend
	// on nothing else, so that a sample gets the same ones on any rank. samples holds the sample index of each row,
	// and any further rows are padding. The slice is valid until Backward returns.
	Draw(seed uint64, epoch int, samples []int)
}

// AllReduceUser is a Model that sums values over all ranks during Backward, as synchronized batch normalization
// does.
type AllReduceUser = Summer

// Summer is the original name of [AllReduceUser], which documents it.
type Summer interface {
	Model
	// SumBy sets the function that Backward calls to sum x over all ranks in place. nil means that there are no
	// other ranks. If sum fails, Backward must return its error.
	SumBy(sum func(x []float32) error)
}

// Interruptible is a Model whose Backward can be canceled. When a rank fails, the other ranks then need not finish
// a step that cannot be applied.
type Interruptible interface {
	Model
	// EndBy sets a function that Backward polls for cancellation. If the function returns an error, Backward
	// returns that error. Passing nil removes the function.
	EndBy(ended func() error)
}

// DeviceModel is a Model that can run on a GPU.
type DeviceModel = Portable

// Portable is the original name of [DeviceModel], which documents it.
type Portable interface {
	Model
	// ComputeOn makes later calls to Compile target d, and discards what was compiled before. Params, Inputs and
	// gradients keep their host memory. The device uses their host addresses as keys to find its own copies.
	ComputeOn(d program.Device) error
	// Device returns the device chosen by the last Compile. It differs from the argument of ComputeOn if that
	// device lacks an operator.
	Device() program.Device
}

// A Profiler is a Model that can time the operators of Backward.
type Profiler interface {
	Model
	// Profile enables per-operator timing for all later calls to Backward.
	Profile()
	// Profiled returns the timings since the last Compile and the number of passes that they cover. It returns
	// nothing if the model cannot time its operators separately.
	Profiled() (spent []Spent, runs int)
}

// Spent is the total time of all operators with the same kind and shapes.
type Spent struct {
	Operator string
	Calls    int // per pass
	Time     time.Duration
}

// A Noticer is a Model that can provide a one-line note to show to the user after Compile.
type Noticer interface {
	Model
	// Notice returns a one-line note to show to the user after Compile, or "" if there is none.
	Notice() string
}

// An Optimizer updates parameters from averaged gradients. It must be deterministic, because every rank applies it
// to the same inputs and must get bit-identical results.
type Optimizer interface {
	// Init is called once, before the first Step. It returns the optimizer's state, such as moments and counters,
	// which is synchronized and saved with the parameters.
	Init(params []Tensor) (state []Tensor, err error)
	// Step updates params in place. It may overwrite grads.
	Step(rate float64, params, grads []Tensor) error
}

// Fused is an Optimizer that scales the gradients during its own update, so averaging and clipping need no separate
// pass over them.
type Fused interface {
	Optimizer
	// StepScaled is like Step, but first multiplies the gradients by factor.
	StepScaled(rate, factor float64, params, grads []Tensor) error
}

// ShardableOptimizer is an Optimizer that updates each parameter independently, so that each parameter can have its
// own instance on any rank. Sharding and model parallelism require it.
type ShardableOptimizer = Divisible

// Divisible is the original name of [ShardableOptimizer], which documents it.
type Divisible interface {
	Optimizer
	// Another returns a new, uninitialized optimizer with the same settings.
	Another() Optimizer
}

// NormBasedOptimizer is an Optimizer whose update depends on the norm of each full tensor, such as LARS or LAMB. It
// cannot be used with State.Split, because a shard has a different norm.
type NormBasedOptimizer = Normed

// Normed is the original name of [NormBasedOptimizer], which documents it.
type Normed interface {
	Optimizer
	// NeedsWholeTensors is a marker method. It does nothing.
	NeedsWholeTensors()
}

// DeviceOptimizer is an Optimizer whose updates can run on a device other than the CPU, using that device's copies
// of the parameters, gradients and optimizer state.
type DeviceOptimizer = Movable

// Movable is the original name of [DeviceOptimizer], which documents it.
type Movable interface {
	Fused
	// RunOn makes later optimizer steps execute their updates on u, which may be the CPU or a GPU.
	RunOn(u optim.Unit)
}

// SparseOptimizer is an Optimizer that supports sparse gradients. It leaves the rows that a step did not use
// unchanged: neither their moments nor their weights decay.
type SparseOptimizer = Lazy

// Lazy is the original name of [SparseOptimizer], which documents it.
type Lazy interface {
	Fused
	// StepRows is like StepScaled, but if rows[i] is not nil it is the gradient of parameter i, instead of
	// grads[i].
	StepRows(rate, factor float64, params, grads []Tensor, rows []*Rows) error
}

// HasFrozenBase is a Model that builds on a pretrained model with frozen weights. The frozen weights are not part
// of the State. Each rank loads them from a file, so only the trainable weights are sent to new ranks and saved in
// checkpoints.
type HasFrozenBase = Based

// Based is the original name of [HasFrozenBase], which documents it.
type Based interface {
	Model
	// Base returns the frozen weights, which are never modified, and a digest that identifies their file. The
	// digest is empty if there are no frozen weights.
	Base() (frozen []Tensor, digest string)
	// Within limits the memory of a training step, so that Compile returns a *RoomError if a step would need more
	// than bytes. 0 means no limit. The result reports whether the model has frozen pretrained weights. A model
	// without them ignores the limit.
	Within(bytes int64) bool
}

// batchSized is a Model whose loss depends on the size of the global batch, for example because the loss is a sum
// over the samples.
type batchSized interface {
	// SetBatchSize is called before each step with the number of samples on all ranks.
	SetBatchSize(samples int)
}

// weightDescriber is a Model that knows which parameters are the weights of hidden layers, for optimizer.Muon.
type weightDescriber interface {
	// WeightUses describes the weights of the full model, even if this rank has only a part of it.
	WeightUses() (tensor.Uses, error)
}

// nodeBinder is a model (see Observer) in which the user's program sets some of the buffers itself, such as the
// frozen nodes of a gorgonia graph. Like other buffers, they are sent to new ranks, compared across ranks and saved
// in checkpoints. They are left out of the averaged weights and the best weights.
type nodeBinder interface {
	// BoundNodes refreshes the buffers that the program sets, and returns their names.
	BoundNodes() []string
}

func (st *State) boundNodes() []string {
	if m, ok := st.Model.(nodeBinder); ok {
		return m.BoundNodes()
	}
	return nil
}

// withBoundNodes returns a checkpoint's tensors, got, plus the current values of any program-set buffers (see
// nodeBinder) that it lacks. Checkpoints written by earlier versions of gorun do not contain these buffers.
func (st *State) withBoundNodes(got []checkpoint.Tensor) []checkpoint.Tensor {
	bound := st.boundNodes()
	for _, t := range st.model {
		saved := func(s checkpoint.Tensor) bool { return s.Name == t.Name }
		if slices.Contains(bound, t.Name) && !slices.ContainsFunc(got, saved) {
			got = append(slices.Clip(got), checkpoint.Tensor(t))
		}
	}
	return got
}

// baseNote is the key in a checkpoint's metadata for the digest of the model's frozen pretrained weights.
const baseNote = "base"

func (st *State) base() (frozen []Tensor, digest string) {
	if m, ok := st.Model.(HasFrozenBase); ok {
		return m.Base()
	}
	return nil, ""
}

// checkBase rejects a checkpoint that was trained with different frozen weights. Without this check, its tensors
// would load without an error.
func (st *State) checkBase(m checkpoint.Meta) error {
	_, own := st.base()
	if saved := m.Extra[baseNote]; saved != own && own != "" {
		return BadInput(fmt.Errorf("the checkpoint was trained with frozen weights %.19s, but the model has %.19s: "+
			"use the same model, revision and data type, or start without --resume",
			cmp.Or(saved, "(none)"), own))
	}
	return nil
}

// withoutAbsentNodes returns want without the program-set buffers that a checkpoint's tensors, got, lack.
func (st *State) withoutAbsentNodes(want, got []checkpoint.Tensor) []checkpoint.Tensor {
	bound := st.boundNodes()
	return slices.DeleteFunc(slices.Clone(want), func(t checkpoint.Tensor) bool {
		return slices.Contains(bound, t.Name) && !slices.ContainsFunc(got, func(s checkpoint.Tensor) bool { return s.Name == t.Name })
	})
}
