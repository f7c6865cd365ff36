package worker

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Indices of the copies of a parameter that FSDP keeps: the current weights and the best weights. They are the
// first tensors of the parameter's shard.
const (
	trainedVersion = iota
	bestVersion    // only with Validation.KeepBest
)

// fsdpState shards parameters and gradients as well as optimizer state (ZeRO stage 3: Rajbhandari et al. 2020,
// section 5.3). The model's own memory for them is released. A step consists of:
//
//	passes    fsdpRunner gathers parameters, and leaves summed gradients with each shard's two holders
//	barrier   all holders have their sums and know the learning rate
//	update    local on each holder
//
// No rank applies a step until all ranks are able to. If a rank is interrupted in the barrier and another rank has
// applied the step, the interrupted rank applies it in the next generation. Shards therefore need no second copy
// for rollback.
type fsdpState struct {
	*sharded
	sums     []Tensor      // summed gradients of the local shards
	squares  [1]float64    // squared norm of the gradients over all ranks
	due      pendingUpdate // the update that sums belong to
	resident bool          // the model's own memory still has the initial values
	runner   *fsdpRunner   // nil between sessions
}

// A pendingUpdate is an optimizer update that a rank has prepared, but may apply only once it is known that all
// ranks have their summed gradients (see fsdpState).
type pendingUpdate struct {
	steps        int // step count after the update; 0 for none
	rate, factor float64
}

// checkFSDP rejects features that cannot be combined with ShardParameters.
func (st *State) checkFSDP() error {
	_, borrows := st.Model.(ShardableModel)
	_, divisible := st.Optimizer.(ShardableOptimizer)
	var other string
	switch {
	case !st.ShardParameters:
		return nil
	case !borrows:
		other = fmt.Sprintf("a %T, which is not a ShardableModel", st.Model)
	case !divisible:
		other = fmt.Sprintf("a %T, which is not a ShardableOptimizer", st.Optimizer)
	case st.Split > 1:
		other = "Split"
	case st.Stages > 1:
		other = "Stages"
	case st.Average != 0:
		other = "Average"
	case st.Wire != 0 && st.Wire != kernels.Float32:
		other = "Wire"
	case len(sparseParams(st.Model)) > 0:
		other = "the sparse table " + st.Model.Params()[sparseParams(st.Model)[0]].Name
	default:
		return nil
	}
	return incompatible("ShardParameters", other)
}

// shardParams sets up FSDP for the state. This rank holds no shards yet.
func (st *State) shardParams(params []Tensor) error {
	d := &sharded{
		settings: st.Optimizer.(ShardableOptimizer), params: params, parts: make([]optimizerShard, len(params)),
		order: st.Model.BackwardOrder(), least: 1, lost: -1, versions: []string{""},
	}
	if st.Validation.KeepBest {
		d.versions = append(d.versions, bestPrefix)
	}
	if err := d.renew(); err != nil { // for the names and shapes
		return err
	}
	d.clear()
	st.fsdp = &fsdpState{sharded: d, sums: make([]Tensor, len(params)), resident: true}
	st.Model.(ShardableModel).Borrow(st.fsdp.borrow)
	return st.setPartitioning(st.fsdp, "ShardParameters")
}

// exclude removes the tensors that FSDP shards from st's list of replicated tensors, and drops st's references to
// the parameters' memory.
func (o *fsdpState) exclude(st *State) {
	if o == nil {
		return
	}
	apart := map[string]bool{}
	tensors, _ := o.distinct()
	for _, t := range tensors {
		apart[t.Name] = true
	}
	st.all = slices.DeleteFunc(st.all, func(t Tensor) bool { return apart[t.Name] })
	st.model = slices.Clone(st.model)
	for i := range o.params {
		st.model[i].Data.Bytes = nil
		if st.best != nil {
			st.best[i].Data.Bytes = nil
		}
	}
}

// parts returns the tensors that this rank holds under FSDP: the replicated tensors and those of its local shards.
func (o *fsdpState) parts(st *State) ([]checkpoint.Part, error) {
	all, seen := slices.Clone(st.all), map[string]bool{}
	for _, p := range o.sharded.parts {
		for _, t := range p.tensors {
			if p.optimizer != nil && !seen[t.Name] {
				all, seen[t.Name] = append(all, t), true
			}
		}
	}
	return withCuts(all, nil, nil), nil
}

// join brings each rank's FSDP shards up to date with the latest step. It runs when the job starts, and whenever
// its set of ranks changes. It is collective.
func (o *fsdpState) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error {
	if !st.ready {
		o.clear()
		o.due = pendingUpdate{}
	}
	if !all[from].ready {
		return o.start(c, st, all, from)
	}
	has, err := o.survey(c, true)
	if err != nil {
		return err
	}
	err = st.joinReplicated(c, all, from, first)
	// The new step count may have arrived even if a rank was lost afterwards.
	if err = cmp.Or(o.complete(st.step), err); err != nil {
		return err
	}
	o.due = pendingUpdate{}
	// Shards hold the initial values, so they must be transferred even before the first step.
	return o.spread(c, has, max(st.step, 1))
}

// start initializes each rank's shards from a checkpoint. If there is none, it broadcasts the initial values of the
// source rank, which is given by the argument from. It is collective.
func (o *fsdpState) start(c *collective.Comm, st *State, all []syncStatus, from int) (err error) {
	ranks := make([]int, c.Size())
	for r := range ranks {
		ranks[r] = r
	}
	o.assign(ranks, c.World().Hosts)
	o.lost = -1
	for i := range o.params {
		if !o.wants(c.Rank(), i) {
			continue
		}
		if o.sharded.parts[i], err = o.begin(i); err != nil {
			return err
		}
	}
	resumed, err := o.runner.s.resumeParts()
	if err != nil || resumed {
		o.unify()
		return err
	}
	if err := o.runner.deal(from); err != nil {
		return err
	}
	return st.joinReplicated(c, all, from, func() error { return nil })
}

// keepLocalShards allocates gradients for the local shards, and releases all other parameter memory.
func (o *fsdpState) keepLocalShards() {
	for i, p := range o.params {
		switch {
		case o.sharded.parts[i].optimizer == nil:
			o.sums[i] = Tensor{}
		case o.sums[i].Data.Bytes == nil:
			o.sums[i] = zerosLike(p, "")
		}
		if o.resident {
			discard(p.Data.Bytes)
		}
	}
	o.resident = false
	if bytesIn(o.params) >= leastFreed {
		debug.FreeOSMemory() // steps allocate too little to trigger a garbage collection
	}
}

// leastFreed is the parameter size in bytes above which a garbage collection is worthwhile.
const leastFreed = 4 << 20

// zerosLike returns a zero tensor with p's shape and a prefixed name.
func zerosLike(p Tensor, prefix string) Tensor {
	return Tensor{Name: prefix + p.Name, Shape: p.Shape, Data: kernels.Of(make([]float32, p.Data.Len()))}
}

func (o *fsdpState) initStepper(*stepper) error { return nil }

// apply runs the optimizer on this rank's FSDP shards. It first waits at a barrier, to be sure that all ranks have
// their summed gradients.
func (o *fsdpState) apply(x *stepper, rate, factor float64) error {
	o.due = pendingUpdate{x.st.step + 1, rate, factor}
	x.timings.Record(steptime.Optimizer)
	x.doing.Set(steptime.Waits)
	err := x.comm.Barrier()
	x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Comm)
	if err != nil {
		return err
	}
	return o.complete(x.st.step + 1)
}

// complete applies the pending optimizer update to the local shards. The argument is the step count that the update
// must lead to. If no such update is pending, complete does nothing.
func (o *fsdpState) complete(steps int) error {
	due := o.due
	if due.steps == 0 || due.steps != steps {
		return nil
	}
	o.due = pendingUpdate{}
	for i, p := range o.sharded.parts {
		if p.optimizer == nil {
			continue
		}
		if err := update(p.optimizer, due.rate, due.factor, p.tensors[:1], o.sums[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// keepBest saves the local parameter shards as the best weights, if the best validation result so far belongs to
// the current step. It is called again whenever the set of ranks changes, because a shard may have come from a rank
// that had not saved it yet.
func (o *fsdpState) keepBest(st *State) {
	if o == nil || st.best == nil || st.record.counts[bestStep] != int64(st.step) {
		return
	}
	for _, p := range o.sharded.parts {
		copy(p.tensors[bestVersion].Data.Bytes, p.tensors[trainedVersion].Data.Bytes)
	}
}

func (o *fsdpState) missing() string {
	if o.lost < 0 {
		return ""
	}
	return "the parameter " + o.params[o.lost].Name
}
