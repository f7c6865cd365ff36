package worker

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
	"github.com/gorun-ml/gorun/worker/internal/embedding"
	"github.com/gorun-ml/gorun/worker/internal/fsdp"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A stepper runs the training steps of a loop over Session.Steps. A step has the same stages for every kind of
// parallelism:
//
//	fetch    get the rows of embedding tables; FSDP parameters are gathered later, during the pass
//	pass     run forward and backward over all micro-batches (pass.go)
//	reduce   sum each shard's gradients on the ranks that hold the shard
//	commit   agree to apply the step, by all-reducing the ranks' status flags, the control vector (commit.go)
//	prepare  only for Muon: orthogonalize the update directions, and then commit again (update.go)
//	update   run the optimizer on this rank's shards, without communication (update.go)
//	publish  with a sharded optimizer, all-gather the updated weights
//
// If ranks hold different shards, no rank can give another the result of a step that it has missed. The reduction
// therefore completes before the commit, so a successful commit proves that every rank can apply the step, if
// necessary during recovery from a failure. If all ranks hold the same state, the reduction overlaps with the
// commit instead.
type stepper struct {
	*parallelism
	st      *State
	reducer *gradsync.Reducer
	feed    *input.Feed
	ahead   *input.Prefetch   // nil if Train is given a Row
	lookups *embedding.Steps  // nil without row-sharded tables
	relay   *shardstore.Relay // nil if no coordinate has a backup
	late    bool              // communicate only after the backward pass, because no core is free earlier
	doing   *steptime.Activity
	timings steptime.Timer

	directions *shardstore.Directions // nil unless the optimizer works on whole matrices

	// The model, if it implements these interfaces and this rank is not a spare.
	observer      Observer
	finiteChecker FiniteChecker
	seeder        Seeder

	schedule *topology.Schedule // of the pipeline; nil before its first pass
	counted  []int              // parameters in buckets or rows that this rank adds to the gradient norm
	owned    [][]int            // by bucket and peer: the elements that the peer publishes; nil if none are published
	words    []int64            // the control vector, followed by a hash and its complement for each coordinate

	// On a GPU: the weights that this rank sends to its data-parallel peers, and those that publish receives from them.
	sent, received []tensor.Tensor

	// The current step.
	step          Step
	batch         *input.Batch // its samples; nil if each micro-batch is read straight into the model
	loaded        input.Batch  // the memory of batch if samples are not prefetched
	inPass        bool
	first, last   bool  // in the first, and in the last micro-batch
	failed        error // from a gradient callback
	nonFiniteCode int64 // 0 for none, 1 for the loss, or 2 + the index of a parameter or, after those, of a table
	ignored       ignoredTargets
	partial       optim.Squares  // of the gradients that this rank counts
	squares       [1]float64     // of all gradients, if the state is sharded
	norm          float64        // of the averaged gradients, if it was computed
	scale         gradsync.Scale // with which float16 gradients were sent

	// Method values, which would otherwise be allocated in each step.
	ready  func(param int, grad []float32)
	sum    fsdp.Sum
	absorb func() // nil without an observer
}

// newStepper returns the stepper that runs a loop's training steps. It arranges the compiled model's gradients in
// buckets, and binds them to the shards of training state that this rank updates. It is collective.
func (s *Session) newStepper() (x *stepper, err error) {
	st := s.st
	x = &stepper{parallelism: &s.parallel, st: st, doing: &s.p.doing, words: make([]int64, protocol.Words+2*st.coordinates())}
	if x.feed, err = newFeed(st.Model); err != nil {
		return nil, err
	}
	module := st.store.Module()
	if module.Params == 0 && st.Stages < 2 && x.tables == nil { // a stage may be frozen
		return nil, errors.New("the model has no parameters")
	}
	layout := gradsync.Layout{Params: internalTensors(aliasing.Params(st.Model)), Order: module.Order, Unbucketed: module.With(mesh.ShardParameters), Wire: st.Wire}
	if o, ok := st.Model.(Observer); ok && len(o.Observed()) > 0 && !x.spare() {
		x.observer, layout.Stats = o, len(o.Observed())
		x.absorb = func() { o.Absorb(x.reducer.Stats(), x.step.Weight) }
	}
	config := gradsync.Config{
		Comm: x.groups.Data, Lanes: lanes, Layout: layout, Sparse: sparseParams(st.Model), Limits: s.net.bucketLimits(), Memory: s.p.buckets,
		PeerAccess: st.peerAccess, NeedsNorm: st.ClipNorm != 0, Timer: &x.timings, Activity: x.doing,
	}
	if !st.sharded() { // shards get their gradients from host memory, which recovery relies on
		config.Placement = st.placement
	}
	if binder, ok := st.Model.(GradientBinder); ok && st.microBatches == 1 && !st.ShardParameters {
		config.Binder = binder
	}
	if x.reducer, err = gradsync.New(config); err != nil {
		return nil, err
	}
	st.store.BindGradients(x.reducer.Grads(), x.reducer.Rows())
	x.ready, x.sum = x.gradient, x.reducer.Sum
	x.seeder, _ = st.Model.(Seeder)
	x.finiteChecker, _ = st.Model.(FiniteChecker)
	if m, ok := st.Model.(AllReduceUser); ok {
		m.SumBy(func(values []float32) error { return s.sumInPass(x.groups.Data, values) })
	}
	if x.tables != nil {
		x.lookups = x.tables.NewSteps(x.feed, st.microBatches)
	}
	x.planShards()
	x.listExchangedWeights()
	x.connectShards(s.rank)
	x.timings.Open(x.doing)
	return x, nil
}

// planShards determines which gradients this rank adds to the global gradient norm, so that each is counted once.
// With a sharded optimizer, it also computes how many elements of each bucket every peer contributes to the
// all-gather of the updated weights.
func (x *stepper) planShards() {
	module, buckets := x.st.store.Module(), x.reducer.Buckets()
	role := x.st.role(x.Coordinate)
	for i, t := range module.Tensors[:module.Params] {
		if x.Replica == 0 && t.Rule != mesh.ShardParameters && (t.Split || role.Part == 0) && t.Stages[0] == role.Stage {
			x.counted = append(x.counted, i)
		}
	}
	if published := module.With(mesh.ShardOptimizer); len(published) > 0 && x.groups.Data.Size() > 2 { // two peers both hold all shards
		for range buckets.Len() {
			x.owned = append(x.owned, make([]int, x.groups.Data.Size()))
		}
		for _, i := range published {
			x.owned[buckets.Of(i)][x.assignment.Owners[x.Coordinate][i]] += module.Tensors[i].Len
		}
	}
}

// listExchangedWeights sets x.sent and x.received. It must follow planShards.
func (x *stepper) listExchangedWeights() {
	if x.st.placement == nil || x.fsdp == nil && x.owned == nil {
		return
	}
	store := x.st.store
	for _, i := range store.Module().With(store.Layout.Rule) {
		if x.assignment.Owners[x.Coordinate][i] == x.groups.Data.Rank() {
			x.sent = append(x.sent, store.Find(mesh.ParamKey(x.Coordinate, i)).Weights[0].Tensor(shardstore.Trained))
		} else if x.fsdp == nil {
			x.received = append(x.received, store.Model[i].Tensor(shardstore.Trained))
		}
	}
}

// connectShards sets up the exchange of gradients with backup ranks, which keep a second copy of a shard without
// computing its gradients. For an optimizer such as Muon, it also sets up the distributed computation of the update
// directions.
func (x *stepper) connectShards(rank int) {
	var out, in []mesh.Key
	for _, shard := range x.assignment.Shards {
		switch c := shard.Coordinate; {
		case shard.IsRows() || !slices.Contains(shard.Holders, x.mesh.Backups[c]):
		case x.mesh.Backups[c] == rank:
			in = append(in, shard.Key)
		case x.mesh.Replicas[0][c] == rank:
			out = append(out, shard.Key)
		}
	}
	if x.groups.Backup != nil {
		x.relay = x.st.store.NewRelay(x.groups.Backup, out, in)
	}
	if o := tensor.MatricesOf(x.st.Optimizer); o != nil {
		x.directions = x.st.store.NewDirections(shardstore.DirectionsConfig{
			Optimizer: o, Grads: x.reducer.Grads(), Groups: x.groups, Spare: x.spare(), Owners: x.assignment.Owners[x.Coordinate],
			Out: out, In: in, Timer: &x.timings, Activity: x.doing,
		})
		if p := x.st.placement; p != nil {
			x.directions.GPU = p.GPU()
		}
	}
}

// overlap sets whether communication runs concurrently with the forward and backward passes. It also sets the
// prefetcher that supplies the samples (ahead), which is nil if samples are not prefetched.
func (x *stepper) overlap(concurrent bool, ahead *input.Prefetch) {
	x.late, x.ahead = !concurrent, ahead
	x.reducer.SetDeferred(x.late || x.fsdp != nil) // sharded parameters need the buckets' lane during the pass
	if x.fsdp != nil {
		x.fsdp.Inline = x.late
	}
	if x.lookups != nil {
		x.lookups.Inline, x.lookups.Ahead = x.late, ahead
	}
}

// leave ends the stepper's communication that does not use the session's communicator directly: background embedding
// lookups, and the reducer's own communicator. It does nothing on a nil stepper.
func (x *stepper) leave() error {
	if x == nil {
		return nil
	}
	if x.lookups != nil {
		x.lookups.Join()
	}
	return x.reducer.Disconnect()
}

// free releases the buckets and stops prefetching. No operation may be in flight. It does nothing on a nil stepper.
func (x *stepper) free() error {
	if x == nil {
		return nil
	}
	x.ahead.Close()
	if m, ok := x.st.Model.(AllReduceUser); ok {
		m.SumBy(nil)
	}
	return x.reducer.Close()
}

// compute runs a step's forward and backward passes and sums its gradients, without applying them. The argument w
// holds this rank's status flags, such as stop and checkpoint requests, and the result is their maximum over all
// ranks. After an error, closing the session's transport cancels the all-reduces in flight.
func (x *stepper) compute(step Step, read Row, w protocol.Vector) (protocol.Vector, error) {
	x.step, x.norm, x.nonFiniteCode, x.ignored, x.st.pending = step, 0, 0, ignoredTargets{}, pendingUpdate{}
	x.timings.Record(steptime.Other)
	x.reducer.Begin(x.st.scaling)
	if err := x.fetch(read); err != nil {
		return w, err
	}
	if !x.spare() {
		if err := x.pass(read); err != nil {
			return w, err
		}
	}
	x.doing.Set(steptime.Waits)
	defer x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Compute)
	work := x.timings.Work()
	w[protocol.Work] = work
	x.reducer.Flush()

	sharded := x.st.sharded()
	var err error
	if sharded {
		err = x.reduce(&w, true)
	}
	if err == nil {
		err = x.commit(&w)
	}
	x.timings.SplitWait(w[protocol.Work], work)
	if err == nil {
		err = x.ignored.sum(x.groups.World, &w)
	}
	if err == nil && !sharded {
		err = x.reduce(&w, w[protocol.NonFinite] == 0)
	}
	if err != nil {
		_ = x.reducer.Finish(false) // waits for the buckets in flight, which fail for the same reason
	}
	x.scale = x.st.scaling.Halved(int(w[protocol.Halvings]))
	x.timings.Record(steptime.Comm)
	return w, err
}

// reduce finishes summing the gradients over the ranks. For gradients that are sent as float16, it records in w
// whether they overflowed and how often their scale factor was halved. Afterwards this rank has the summed
// gradients of every shard that it holds, unless finite is false, which means that some rank found a NaN or
// infinity.
func (x *stepper) reduce(w *protocol.Vector, finite bool) error {
	if x.lookups != nil {
		if err := x.lookups.Finish(); err != nil {
			return err
		}
	}
	err := x.reducer.GatherRows()
	if err == nil {
		err = x.reducer.Finish(finite)
	}
	if errors.Is(err, gradsync.ErrOverflow) {
		w[protocol.Overflow], err = 1, nil
	}
	w[protocol.Halvings] = int64(x.st.scaling.Exponent - x.reducer.Scale().Exponent)
	// The result of an all-reduce can depend on an element's offset in its bucket, which differs between tensor-parallel
	// shards. Without this copy, their replicated parameters would drift apart.
	if err == nil && (x.groups.Data.Size() > 2 || x.reducer.Wire() != 0) {
		err = x.groups.CopyReplicated(x.reducer.Grads())
	}
	if err == nil {
		err = x.groups.SumTied(x.reducer.Grads())
	}
	if err == nil && x.relay != nil {
		err = x.relay.Run(x.absorb)
	}
	x.st.pending = pendingUpdate{
		summed: err == nil && x.st.sharded(), grads: publicTensors(x.reducer.Grads()), rows: publicRows(x.reducer.Rows()), stats: x.reducer.Stats(),
	}
	return err
}
