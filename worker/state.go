package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// State is what every rank holds alike. It lives as long as the process and is carried from
// generation to generation: survivors keep theirs, newcomers receive it. One without a Model
// and an Optimizer is for programs that learn by Session.Sum, or use the collectives alone.
type State struct {
	Model     Model
	Optimizer Optimizer
	Rate      Schedule
	// Validation evaluates the model while it trains, keeps the best one, and stops early.
	Validation Validation
	// Average is the decay of an exponential moving average of the weights, such as 0.999; 0 means none.
	// Validations, Evaluate, Save and Trained use that average.
	Average float64
	// Accumulate splits a rank's share of a batch into so many parts, one after the other,
	// so that the model is compiled for fewer rows. 0 means 1, and with Stages up to 4 for each stage.
	Accumulate int
	// Ramp is over how many steps the rate follows a world that has grown, where the batch
	// grows with it (Sampler.ScaleBatch). 0 means 100; less, that it follows at once.
	Ramp int
	// ClipNorm is the largest norm that the averaged gradients of a step may have, all
	// parameters' together: larger ones are scaled down to it. 0 means any, and the norm is
	// not computed; with math.Inf(1) it is, for the metrics.
	ClipNorm float64
	// ShardOptimizer divides what the optimizer keeps among the ranks, where they are 5 or more. Each
	// part is on two of them, of two hosts where there are more, in two versions: with 16 ranks each
	// needs a quarter of the memory. It takes an Optimizer that is Divisible.
	ShardOptimizer bool
	// ShardParameters divides parameters and gradients too (ZeRO-3). Each is on two ranks, and the others
	// have it only while they use it: with Adam, n ranks each need 2/n of the memory. It takes a Model
	// that is a Borrower and an Optimizer that is Divisible. Model.Params holds no values afterwards.
	ShardParameters bool
	// Split is how many ranks share the tensors of each layer (tensor parallelism), and Stages how many
	// runs of layers are on ranks of their own (a pipeline). Split × Stages ranks hold one replica of the
	// model, which must be Splittable; the Optimizer must be Divisible. 0 means 1.
	Split, Stages int
	// Pipeline is the order in which Stages work on the micro-batches, of which there are Accumulate.
	Pipeline topology.PipelineKind
	// Recompute keeps only what passes between the network's blocks, and has the backward pass compute the
	// rest again. It takes far less memory and more time, and changes no bit. See nn.Recompute for single layers.
	Recompute bool
	// SecondCopy has ranks keep and update a copy of another rank's Role where that has no twin. A lost rank
	// then costs no step, and each rank needs twice the memory for parameters, gradients and moments.
	SecondCopy bool
	// ShareState keeps parameters and moments once a host, in shared memory, and each rank updates its share.
	// Model and Optimizer must be Relocatable. While Run lasts, the program must not write to parameters.
	ShareState bool
	// BucketBytes is the size at which gradients are sent; 0 has it follow from what
	// communication costs.
	BucketBytes int
	// Wire is what gradients are rounded to while they are summed over ranks: kernels.Float16
	// or BFloat16, half as many bytes, or Block8, about a quarter. 0 is kernels.Float32.
	Wire kernels.Type
	// TF32 lets GPUs round the numbers that products, convolutions and attention multiply to 11
	// bits, as their tensor cores take them: several times as fast. Sums, parameters and all else
	// are float32 as ever.
	TF32 bool
	// BFloat16 lets them round to 8 bits instead, if TF32 isn't set: tensor cores multiply twice as
	// many of those at once. Processors that have instructions for it (AVX512-BF16) do the same in
	// products of matrices, up to twice as fast, and others compute as they would without.
	BFloat16 bool
	// Network is how the ranks communicate.
	Network Network
	// SkipDataCheck turns off the check that all ranks read the same data, for which each rank reads a few
	// extra samples in the first step of a loop. Set it if ranks have different data on purpose, or if
	// reading a sample has side effects.
	SkipDataCheck bool
	// Extra is memory of the program's own that has to travel with the parameters. In a program that steps by
	// Session.Sum, it is compared between ranks.
	Extra []Tensor
	// Notes are kept in every checkpoint, for whoever reads them. It is called for each, and once
	// before the first step.
	Notes func() map[string]string
	// CheckOutput is called on rank 0 before the first step. If it returns an error, the job is refused with
	// status 64 instead of failing when it saves its result. Set it on all ranks or on none. See CheckSave and
	// export.Check. If it is nil and an export.Flag names a folder, that folder and Model are checked.
	CheckOutput func() error
	// Foreign takes the place of Model, Optimizer and Extra where another framework trains.
	Foreign Foreign

	step      int        // steps applied
	ready     bool       // holds a trajectory: from rank 0, a checkpoint, or its own steps
	source    int        // the rank with the newest state when the generation began
	inherited bool       // that rank held a trajectory
	torn      bool       // holds a part of another rank's state: nothing that could be begun from
	optimizer []Tensor   // what it keeps, but where that is sharded
	held      holding    // nil where all ranks hold everything alike
	heldBy    string     // the field that asks for it
	sharded   *sharded   // held, where it is that
	roles     *roles     // the same
	least     int        // sizing.LeastSharded; tests have less
	host      *hostState // held, where it is that
	tables    *tables    // the same
	kept      kept
	model     []Tensor    // parameters, then an Observer's buffers
	all       []Tensor    // the model's, then the optimizer's, then Extra
	batches   *Sampler    // that step counts in; nil before the first
	batchesOf int         // the series that batches is of
	world     int         // in which the last one was applied
	worlds    []stepRange // it has been trained in
	position  position    // where the batch grows with the world
	scales    bool        // Rate is that of one rank
	lineage   string      // the run that it belongs to, as checkpoints have it
	after     aftermath   // of the last step
	scores    []score     // of evaluations between loops over Steps
	record    *record     // nil without a Validation
	validated []Tensor    // its tensors
	average   weights
	best      weights
	reported  values
	bad       badSteps
	scaling   scaling     // where Wire is float16
	shares    *shares     // that the last session dealt from
	noticed   bool        // the model's Notice was said
	data      *dataRecord // of the training data; nil if it was not checked
	written   []bool      // of a sumVerifier, over all generations
	placement *placement
	scattered *scattered
	copies    *[2]wholeCopy // on rank 0 of a divided model: of the weights that are trained, and of the chosen ones
	meets     bool          // the ranks may add up gradients on their GPUs: the same on all
}

// defaultRamp is State.Ramp where that is 0.
const defaultRamp = 100

// prepare checks the state and asks the optimizer for its memory.
func (st *State) prepare() error {
	if st.all != nil {
		return nil
	}
	if err := st.checkShared(); err != nil {
		return err
	}
	if err := st.checkDivision(); err != nil {
		return err
	}
	if st.Model == nil && st.Optimizer == nil {
		st.all = extra(st.Extra)
		return nil
	}
	if st.Model == nil || st.Optimizer == nil || st.Rate == nil {
		return errors.New("a worker.State that trains needs a Model, an Optimizer and a Rate")
	}
	if !(st.ClipNorm >= 0) {
		return BadInput(fmt.Errorf("worker.State: ClipNorm is %v: want a number that is not negative", st.ClipNorm))
	}
	if err := checkWire(st.Wire); err != nil {
		return err
	}
	if err := st.checkScattered(); err != nil {
		return err
	}
	if st.Wire == kernels.Float16 {
		st.scaling = scaling{exponent: firstExponent}
	}
	if st.Ramp == 0 {
		st.Ramp = defaultRamp
	}
	var err error
	if st.validated, err = st.prepareValidation(); err != nil {
		return err
	}
	if err := st.prepareRecompute(); err != nil {
		return err
	}
	if err := st.prepareTables(); err != nil {
		return err
	}
	if st.divided() {
		return st.prepareRoles()
	}
	st.Accumulate = max(st.Accumulate, 1)
	return st.furnish()
}

// furnish lists the model's tensors, and makes those that go with them.
func (st *State) furnish() error {
	params := st.Model.Params()
	for _, p := range params {
		if p.Data.Type != kernels.Float32 {
			return fmt.Errorf("parameter %s is %v; only float32 can be trained", p.Name, p.Data.Type)
		}
	}
	if sparse := sparseParams(st.Model); len(sparse) > 0 {
		if _, ok := st.Optimizer.(Lazy); !ok {
			return BadInput(fmt.Errorf("the gradient of %s is sparse, which %T has no step for: take optimizer.SGD, Adam, AdamW, RMSProp or AdaGrad, or an Embedding that is not Sparse", params[sparse[0]].Name, st.Optimizer))
		}
	}
	var err error
	if st.ShardParameters {
		err = st.scatter(params)
	} else if st.ShardOptimizer {
		if st.sharded, err = newSharded(st, params); err == nil {
			err = st.hold(st.sharded, "ShardOptimizer")
		}
	} else if st.optimizer, err = st.Optimizer.Init(params); err != nil {
		err = fmt.Errorf("optimizer: %w", err)
	}
	if err != nil {
		return err
	}
	st.model = params
	if o, ok := st.Model.(Observer); ok {
		st.model = append(st.model[:len(params):len(params)], o.Buffers()...)
	}
	st.all = append(st.all, st.model...)
	for _, t := range st.optimizer {
		t.Name = optimizerPrefix + t.Name
		st.all = append(st.all, t)
	}
	copies, err := st.prepareWeights()
	if err != nil {
		return err
	}
	st.all = append(st.all, extra(slices.Concat(st.Extra, st.validated, copies))...)
	seen := map[string]bool{}
	for _, t := range st.all {
		if seen[t.Name] {
			return fmt.Errorf("two tensors are called %s: give each a name of its own", t.Name)
		}
		seen[t.Name] = true
	}
	st.scattered.exclude(st)
	return st.shareAmongHost()
}

// extra gives the program's own tensors a name space of their own.
func extra(ts []Tensor) []Tensor {
	out := make([]Tensor, 0, len(ts))
	for _, t := range ts {
		t.Name = "extra." + t.Name
		out = append(out, t)
	}
	return out
}

// tensors is what all ranks hold alike, as checkpoints have it, aliasing the live memory.
func (st *State) tensors() []checkpoint.Tensor { return append(stored(st.all), st.kept.tensors()...) }

// restore takes over the tensors of a checkpoint.
func (st *State) restore(got []checkpoint.Tensor) error {
	if st.Foreign != nil {
		return st.Foreign.Restore(loaded(got))
	}
	if h, ok := st.held.(savedApart); ok {
		return h.restore(st, got)
	}
	return checkpoint.Restore(stored(st.all), st.withBoundNodes(got))
}

func stored(ts []Tensor) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, len(ts))
	for i, t := range ts {
		out[i] = checkpoint.Tensor(t)
	}
	return out
}
