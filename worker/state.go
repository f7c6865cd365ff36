package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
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
	// ShardOptimizer shards the optimizer state (ZeRO-1) if there are at least 5 ranks. For fault tolerance, each
	// shard is stored on two ranks, on different hosts if possible, and both ranks also keep its previous version.
	// With 16 ranks, each rank thus needs a quarter of the unsharded optimizer memory. It requires a
	// ShardableOptimizer.
	ShardOptimizer bool
	// ShardParameters shards parameters and gradients as well as the optimizer state (FSDP, ZeRO-3). Each shard is
	// stored on two ranks, and other ranks hold it only while they use it. With Adam, each of n ranks needs 2/n of
	// the memory. It requires a ShardableModel and a ShardableOptimizer. Once the parameters are sharded,
	// Model.Params holds no values.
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

	step       int          // steps applied
	ready      bool         // holds valid training state: from another rank, a checkpoint, or its own steps
	source     int          // the rank with the newest state when the generation began
	inherited  bool         // the source rank was ready
	torn       bool         // partly overwritten, so unusable even as initial values
	optimizer  []Tensor     // optimizer state, unless it is sharded
	held       partitioning // nil if all state is replicated
	heldBy     string       // the State field that requested held
	sharded    *sharded     // same as held, if held has this type
	roles      *roles       // same as held, if held has this type
	least      int          // overrides sizing.LeastSharded in tests
	host       *hostState   // same as held, if held has this type
	tables     *tables      // same as held, if held has this type
	kept       kept
	model      []Tensor       // parameters, then an Observer's buffers
	all        []Tensor       // the model's, then the optimizer's, then Extra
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
	average    weights
	best       weights
	reported   values
	bad        badSteps
	scaling    gradsync.Scale // used if Wire is float16
	shares     *input.Shares  // from the last session
	noticed    bool           // the model's Notice was logged
	data       *dataRecord    // fingerprint of the training data; nil if it was not checked
	written    []bool         // sumVerifier.written, preserved across generations
	placement  *gradsync.Placement
	fsdp       *fsdpState
	copies     *[2]wholeCopy // on rank 0 of a partitioned model: the trained and the chosen weights
	peerAccess bool          // GPUs may sum gradients by peer access; same on all ranks
}

// defaultRamp is the default for State.Ramp.
const defaultRamp = 100

// prepare validates the state and initializes the optimizer.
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
	if err := st.checkFSDP(); err != nil {
		return err
	}
	if st.Wire == kernels.Float16 {
		st.scaling = gradsync.InitialScale()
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
	return st.initTensors()
}

// initTensors lists the model's tensors, and allocates the optimizer state and weight copies.
func (st *State) initTensors() error {
	params := st.Model.Params()
	for _, p := range params {
		if p.Data.Type != kernels.Float32 {
			return fmt.Errorf("parameter %s is %v; only float32 can be trained", p.Name, p.Data.Type)
		}
	}
	if sparse := sparseParams(st.Model); len(sparse) > 0 {
		if _, ok := st.Optimizer.(SparseOptimizer); !ok {
			return BadInput(fmt.Errorf("the gradient of %s is sparse, which %T does not support: "+
				"use optimizer.SGD, Adam, AdamW, RMSProp or AdaGrad, or an Embedding that is not Sparse", params[sparse[0]].Name, st.Optimizer))
		}
	}
	var err error
	if st.ShardParameters {
		err = st.shardParams(params)
	} else if st.ShardOptimizer {
		if st.sharded, err = newSharded(st, params); err == nil {
			err = st.setPartitioning(st.sharded, "ShardOptimizer")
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
			return fmt.Errorf("two tensors are named %s: give each a unique name", t.Name)
		}
		seen[t.Name] = true
	}
	st.fsdp.exclude(st)
	return st.shareAmongHost()
}

// extra returns the tensors with "extra." prefixed to their names. The state uses this prefix for tensors that
// belong to neither the model nor the optimizer.
func extra(ts []Tensor) []Tensor {
	out := make([]Tensor, 0, len(ts))
	for _, t := range ts {
		t.Name = "extra." + t.Name
		out = append(out, t)
	}
	return out
}

// tensors returns the part of the state that every rank holds in full, in the form that checkpoints take. The
// tensors share memory with the state.
func (st *State) tensors() []checkpoint.Tensor { return append(stored(st.all), st.kept.tensors()...) }

// restore loads the tensors of a checkpoint.
func (st *State) restore(got []checkpoint.Tensor) error {
	if st.Foreign != nil {
		return st.Foreign.Restore(loaded(got))
	}
	if h, ok := st.held.(customSaver); ok {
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
