package worker

import (
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/program"
)

// Tensor is named memory that all ranks must hold alike. Data aliases the owner's memory.
type Tensor struct {
	Name  string
	Shape []int
	Data  kernels.Vector
}

// Model is a network that can be trained: gorgonia graphs become one through package
// graph, anything else by implementing these methods. A Model is used by one goroutine.
type Model interface {
	// Params are the trainable tensors, in an order that is the same on every rank. Their
	// memory stays where it is over Compile.
	Params() []Tensor
	// BackwardOrder lists the parameters' indices in the order in which Backward makes
	// their gradients final.
	BackwardOrder() []int
	// Compile prepares for batches of rows rows, keeping the parameters' values.
	Compile(rows int) error
	// Rows is what Compile was last called with.
	Rows() int
	// Inputs are where a batch goes: one matrix an input, of Rows rows.
	Inputs() []Tensor
	// Mask has one weight a row: 1 for a sample, 0 for padding.
	Mask() []float32
	// Backward computes the sum of the rows' losses, each times its mask, and its
	// gradients. It calls ready as soon as a gradient is final, once for each parameter;
	// grad is valid until ready returns.
	Backward(ready func(param int, grad []float32)) (loss float64, err error)
	// Forward computes the outputs for the inputs: Rows rows.
	Forward() (outputs Tensor, err error)
}

// Observer is a Model with state that is learnt from what it sees, not from gradients: the
// running statistics of a batch norm. That state travels and is saved with the parameters,
// and changes where a step is applied, on all ranks alike.
type Observer interface {
	Model
	// Buffers are that state. Their memory stays where it is over Compile.
	Buffers() []Tensor
	// Observed is what the last Backward has seen, summed over its rows, each times its mask:
	// as many numbers whatever the rows.
	Observed() []float32
	// Absorb updates the buffers by what all ranks have seen in a step, summed over so many
	// samples.
	Absorb(sum []float32, samples int)
}

// Scorer is a Model that computes its loss without training, for a Validation.
type Scorer interface {
	Model
	// Score is Forward with the loss of each row.
	Score() (outputs Tensor, losses []float32, err error)
}

// GradientBinder is a Model that can leave its gradients where they are sent from. Gradients
// of any other model are copied there.
type GradientBinder interface {
	Model
	// BindGradients has Backward write the gradient of parameter i to grads[i] from now on,
	// over Compile too; ready is called with that memory, which is in other hands from then
	// on. With nil the model goes back to memory of its own; so it does for a parameter for
	// which grads has nil, as those of Sparse.
	BindGradients(grads [][]float32)
}

// Sure is a Model that may know that a gradient is finite. All others are read to find out.
type Sure interface {
	Model
	// FiniteGradient reports, while ready is called with a gradient, whether that is sure to hold
	// neither a NaN nor an infinity. False says nothing.
	FiniteGradient() bool
}

// Sparse is a Model with large tables of which a step uses a few rows. The gradient of such a
// parameter, which has two dimensions, is not in its shape: ready is called with what
// Rows.Packed has, where numbers may come more than once. Only those rows are sent, clipped
// and optimised, by an Optimizer that is Lazy.
type Sparse interface {
	Model
	// SparseParams are the indices of such parameters, whatever the rows.
	SparseParams() []int
}

// Indexed is a Model with inputs whose numbers stand for something: classes, or rows of a table.
type Indexed interface {
	Model
	// Indices has an entry for each input, as it is since the last Compile.
	Indices() []Index
}

// Index says which numbers an input takes: whole ones from 0.
type Index struct {
	Below    int    // that are less than this; 0 for any numbers at all
	Negative bool   // and negative ones, which stand for nothing
	What     string // they number: "classes"
}

// Drawer is a Model with random parts, such as a dropout.
type Drawer interface {
	Model
	// Draw says what the random bits of the next Backward hang from: nothing else, so that a
	// sample meets the same ones wherever it is computed. Samples are those of the rows; rows
	// beyond are padding. They are valid until Backward returns.
	Draw(seed uint64, epoch int, samples []int)
}

// Summer is a Model whose Backward needs sums over all ranks in its midst, such as a batch
// norm's over the whole batch.
type Summer interface {
	Model
	// SumBy says how Backward adds up numbers over all ranks, in place, from now on; nil where
	// a rank is alone. An error ends Backward, which returns it.
	SumBy(sum func(x []float32) error)
}

// Interruptible is a Model whose Backward can be given up. Where a rank dies, the others need not
// compute a step to its end that can't be applied any more.
type Interruptible interface {
	Model
	// EndBy has Backward call ended now and then from now on, and return its error; nil for never.
	EndBy(ended func() error)
}

// Portable is a Model that can compute on a GPU.
type Portable interface {
	Model
	// ComputeOn has Compile prepare for d from now on. Params, Inputs and gradients stay in the
	// host's memory, as names for what d has; what was compiled before is gone.
	ComputeOn(d program.Device) error
	// Device is what the model computes on since the last Compile: another than ComputeOn was
	// given where that lacks an operator.
	Device() program.Device
}

// Profiler is a Model that can tell where the time of Backward goes.
type Profiler interface {
	Model
	// Profile has every Backward take the time of each operator from now on.
	Profile()
	// Profiled is what came together since the last Compile, and in how many runs; nothing
	// where the model's operators can't be told apart.
	Profiled() (spent []Spent, runs int)
}

// Spent is how long all operators of a kind took that work on the same shapes.
type Spent struct {
	Operator string
	Calls    int // in each run
	Time     time.Duration
}

// Noticer is a Model that may have something to say after Compile, in a line.
type Noticer interface {
	Model
	// Notice is empty where all is as it should be.
	Notice() string
}

// Optimizer turns averaged gradients into new parameters. It must be deterministic: every
// rank applies it to the same bits.
type Optimizer interface {
	// Init is called once, before the first Step, and returns the memory that has to
	// travel with the parameters (moments, counters).
	Init(params []Tensor) (state []Tensor, err error)
	// Step updates params in place. It may overwrite grads.
	Step(rate float64, params, grads []Tensor) error
}

// Fused is an Optimizer that multiplies gradients by a factor itself, in its own pass over
// them: then what averages and clips them needs no pass before.
type Fused interface {
	Optimizer
	// StepScaled is Step for gradients that are still to be multiplied by factor.
	StepScaled(rate, factor float64, params, grads []Tensor) error
}

// Divisible is an Optimizer that treats each parameter alone, so that each can have one of its own,
// on another rank than the rest.
type Divisible interface {
	Optimizer
	// Another has the same settings, and is before its Init.
	Another() Optimizer
}

// Normed is an Optimizer that moves a tensor by its norm. A part of the tensor has another, so
// State.Split refuses it.
type Normed interface {
	Optimizer
	// NeedsWholeTensors only marks such an Optimizer.
	NeedsWholeTensors()
}

// Movable is an Optimizer whose updates can run elsewhere than on the host's processor, on
// other memory in the place of parameters, gradients and what Init has returned.
type Movable interface {
	Fused
	// RunOn has the next Step run on u.
	RunOn(u optim.Unit)
}

// Lazy is an Optimizer that leaves rows of a table alone that a step has not touched, as if
// the step had not been for them: their moments don't fade, and their weights don't decay.
type Lazy interface {
	Fused
	// StepRows is StepScaled where the gradient of parameter i is rows[i] in the place of
	// grads[i], unless that is nil.
	StepRows(rate, factor float64, params, grads []Tensor, rows []*Rows) error
}
