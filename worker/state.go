package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/hostshare"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/offload"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
)

// State is the training state and its configuration. It persists across generations: surviving ranks keep theirs,
// and new ranks receive a copy. Model, Optimizer and Rate are required for training with gradients. Programs that
// use only Session.Sum or collectives leave them nil.
type State struct {
	Model     Model
	Optimizer Optimizer
	Rate      Schedule
	// Validation configures evaluation during training, keeping the best model, and early stopping.
	Validation Validation
	// Average is the decay of an exponential moving average of the weights, such as 0.999. 0 disables it.
	// Validation, Evaluate, Save and Trained use the averaged weights.
	Average float64
	// Accumulate is the number of gradient accumulation steps. Each rank splits its batch into this many
	// micro-batches. 0 means 1 or, with Stages, up to 4 per stage.
	Accumulate int
	// Ramp is the number of steps over which the learning rate adapts after the job grows, if Sampler.ScaleBatch is
	// set. 0 means 100. A negative value changes the rate immediately.
	Ramp int
	// ClipNorm clips the averaged gradients to this global norm. 0 disables clipping, and the norm is not computed.
	// Use math.Inf(1) to report the norm without clipping.
	ClipNorm float64
	// ShardOptimizer shards the optimizer state across the data-parallel ranks (ZeRO-1). For fault tolerance, each
	// shard is stored on two ranks, on different hosts if possible. Each of n ranks thus needs 2/n of the unsharded
	// optimizer memory. It requires a ShardableOptimizer.
	ShardOptimizer bool
	// ShardParameters shards parameters and gradients as well as the optimizer state (FSDP, ZeRO-3). Each shard is
	// stored on two ranks, and other ranks hold it only while they use it. With Adam, each of n ranks needs 2/n of
	// the memory. It requires a ShardableModel and a ShardableOptimizer. Once the parameters are sharded,
	// Model.Params holds no values. It includes ShardOptimizer, so setting both is the same as setting this one.
	ShardParameters bool
	// Split is the tensor-parallel degree, and Stages is the number of pipeline stages. 0 means 1. Each replica of
	// the model takes Split × Stages ranks. They require a Splittable model and a ShardableOptimizer.
	Split, Stages int
	// Pipeline is the schedule in which the stages process the Accumulate micro-batches.
	Pipeline topology.PipelineKind
	// Recompute enables activation checkpointing: only activations between the network's blocks are kept, and the
	// backward pass recomputes the rest. It saves memory, costs time, and gives bit-identical results. For
	// individual layers, see nn.Recompute.
	Recompute bool
	// SecondCopy keeps an up-to-date backup of each mesh coordinate (see [Role]) on another rank if there is only
	// one replica. Losing a rank then loses no steps, but each rank needs twice the memory for parameters,
	// gradients and moments.
	SecondCopy bool
	// ShareState keeps one copy of the parameters and moments per host, in shared memory, and each rank updates a
	// part of it. Model and Optimizer must be Relocatable. The program must not write to parameters during Run.
	ShareState bool
	// BucketBytes is the size of the gradient buckets. 0 chooses it from the communication costs.
	BucketBytes int
	// Wire is the type in which gradients are all-reduced. kernels.Float16 and BFloat16 halve the traffic, and
	// Block8 cuts it to about a quarter. 0 means kernels.Float32.
	Wire kernels.Type
	// TF32 lets GPUs use tensor cores for matrix multiplication, convolution and attention, by rounding the inputs
	// to 11 significant bits. That is several times faster. Sums, parameters and everything else stay float32.
	TF32 bool
	// BFloat16 is like TF32, but rounds the inputs to 8 significant bits, which doubles the throughput of tensor
	// cores. On a GPU, TF32 takes precedence if both are set. CPUs with AVX512-BF16 also use bfloat16 for matrix
	// multiplication, which is up to twice as fast. Other CPUs ignore it.
	BFloat16 bool
	// ResidentWeights promises that a loop over Steps calls Model.Params after Train before it reads or changes the
	// weights. A GPU then copies them only for those calls. By default, it copies them to the host and back in every
	// step if the program has ever called Params, or keeps nodes of its gorgonia graph.
	ResidentWeights bool
	// Network configures how the ranks communicate.
	Network Network
	// SkipDataCheck disables the check that all ranks read the same data. For that check, each rank reads a few
	// extra samples in the first step of a loop. Set SkipDataCheck if ranks intentionally have different data, or
	// if reading a sample has side effects.
	SkipDataCheck bool
	// Extra holds the program's own tensors, which are sent to new ranks and saved with the parameters. In a
	// program that uses Session.Sum, they are also compared between ranks.
	Extra []Tensor
	// Notes returns metadata to store in a checkpoint. It is called for every checkpoint, and once before the first
	// step.
	Notes func() map[string]string
	// CheckOutput is called on rank 0 before the first step. If it returns an error, the job exits with status 64
	// right away, instead of failing when it saves its result. Set it on all ranks or on none. See CheckSave and
	// export.Check. If it is nil and an export.Flag names a directory, that directory and Model are checked.
	CheckOutput func() error
	// Foreign replaces Model, Optimizer and Extra if another framework does the training.
	Foreign Foreign

	step      int  // steps applied
	ready     bool // holds valid training state: from another rank, a checkpoint, or its own steps
	source    int  // the rank with the newest state when the generation began
	inherited bool // the source rank was ready
	torn      bool // partly overwritten, so unusable even as initial values
	updating  bool // the optimizer is running; stays true if it panics

	// The tensors. The store owns them, and the lists are views of this rank's part of the model.
	store        *shardstore.Store // nil without a Model
	host         *hostshare.State  // nil without ShareState
	tables       []Table
	model        []Tensor // parameters, then an Observer's buffers
	average      []Tensor // in the order of model; nil if not kept
	best         []Tensor // likewise
	optimizer    []Tensor // the optimizer state that is not sharded
	all          []Tensor // all tensors that data-parallel peers have in common, with their names in checkpoints
	initialExtra [][]byte // with Split or Stages: Extra before the first step
	cached       bool     // model has the current values of the parameters whose optimizer is sharded
	incomplete   string   // names lost optimizer state, without which the job can finish but not train
	pending      pendingUpdate
	last         update           // of the last step
	microBatches int              // per step, in the current loop
	runSharded   func(Loan) error // of the current session

	kept       kept
	batches    *Sampler       // the sampler that step refers to; nil before the first loop
	batchesOf  int            // the series that batches belongs to
	world      int            // replicas in the last step
	worlds     []stepRange    // the generations that trained this state
	position   input.Position // used if the batch grows with the job
	scales     bool           // Rate is for one rank, and is multiplied by the number of ranks
	lineage    string         // the run ID stored in checkpoints
	after      lastStepInfo   // of the last step
	scores     []score        // of evaluations between loops over Steps
	record     *record        // nil without a Validation
	validated  []Tensor       // the tensors of record
	reported   values
	bad        badSteps
	scaling    gradsync.Scale // used if Wire is float16
	shares     *input.Shares  // from the last session
	noticed    bool           // the model's Notice was logged
	data       *dataRecord    // fingerprint of the training data; nil if it was not checked
	written    []bool         // sumReplica.written, preserved across generations
	placement  *gradsync.Placement
	gpuShards  offload.Shards          // creates the placement of a sharded state
	copies     *[2]shardstore.Gathered // on rank 0 of a partitioned model: the trained and the chosen weights
	peerAccess bool                    // GPUs may sum gradients by peer access; same on all ranks
}

// defaultRamp is the default for State.Ramp.
const defaultRamp = 100

// rampSteps returns State.Ramp or its default.
func (st *State) rampSteps() int { return cmp.Or(st.Ramp, defaultRamp) }

// prepare validates the state and allocates its tensors. With tensor or pipeline parallelism, the allocation
// happens later, once the rank knows which part of the model it holds.
func (st *State) prepare() (err error) {
	if st.all != nil {
		return nil
	}
	st.tables = st.dividedTables()
	if err := cmp.Or(st.checkShared(), st.checkDivision()); err != nil {
		return err
	}
	if st.Model == nil && st.Optimizer == nil {
		st.all = st.common()
		return nil
	}
	switch {
	case st.Model == nil || st.Optimizer == nil || st.Rate == nil:
		return errors.New("a worker.State that trains needs a Model, an Optimizer and a Rate")
	case !(st.ClipNorm >= 0):
		return BadInput(fmt.Errorf("worker.State: ClipNorm is %v: want a number that is not negative", st.ClipNorm))
	case !(st.Average >= 0 && st.Average < 1):
		return BadInput(fmt.Errorf("worker.State: Average is %v: want a decay below 1, such as 0.999", st.Average))
	}
	if err := cmp.Or(checkWire(st.Wire), st.checkInterfaces()); err != nil {
		return err
	}
	if st.validated, err = st.prepareValidation(); err != nil {
		return err
	}
	if st.Recompute {
		if err := st.Model.(Recomputer).Recompute(); err != nil {
			return BadInput(fmt.Errorf("worker.State: Recompute: %w", err))
		}
	}
	if st.Wire == kernels.Float16 {
		st.scaling = gradsync.InitialScale()
	}
	if st.ShardParameters {
		st.Model.(ShardableModel).Borrow(st.borrow)
	}
	st.microBatches = max(st.Accumulate, 1)
	st.store = shardstore.New(shardstore.Config{Average: st.Average > 0, Best: st.Validation.KeepBest, NewOptimizer: st.newOptimizer})
	if st.coordinates() > 1 {
		for _, t := range st.Extra {
			st.initialExtra = append(st.initialExtra, slices.Clone(t.Data.Bytes))
		}
		st.all = st.common()
		return nil
	}
	module, err := st.describeModel()
	if err != nil {
		return err
	}
	layout, err := st.place([]mesh.Module{module})
	if err != nil {
		return err
	}
	return st.setModel(layout, 0)
}
