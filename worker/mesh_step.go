package worker

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// meshStep holds the per-step buffers of a model-parallel rank.
type meshStep struct {
	words    []int64 // the control vector, followed by roleWords elements per mesh coordinate
	length   float64 // gradient norm over all mesh coordinates
	squares  optim.Squares
	gathered []float32 // a tied gradient of each stage
	own      pendingSums
	passive  pendingSums       // for the mesh coordinate that this rank backs up
	fed      *gradsync.Buckets // receives those sums
	ahead    []byte            // updated buffers to send to the passive peer
}

// Indices of the values that are appended to the controlVector for each mesh coordinate (pipeline stage and
// tensor-parallel shard). The vector is all-reduced with max. Each rank sets the values of other coordinates to the
// minimum, so the result for a coordinate comes only from its own ranks.
const (
	roleLoss = iota
	roleSquares
	roleHash
	roleInverse
	roleWords
)

// pendingSums holds the all-reduced gradients and statistics of the last step, for one mesh coordinate (pipeline
// stage and tensor-parallel shard). Together with a lastUpdate, they are what a rank needs to apply that step. The
// gradients stay valid after a failure, because the memory pool keeps their buckets until the next generation has
// allocated its own.
type pendingSums struct {
	st      *State
	grads   []Tensor
	seen    []float32 // Observer statistics, on an active rank
	buffers []byte    // Observer buffers after the step, on a passive rank
}

// lastUpdate holds the last step's learning rate and gradient factor, and whether the step was applied. The
// constants below index it.
type lastUpdate [3]float64

const (
	lastRate = iota
	lastFactor
	lastApplied // 1, or 0 if the step was skipped
)

func (r *roles) initStepper(x *stepper) (err error) {
	t, st := r.groups, x.st
	if err := t.freeCopy(); err != nil {
		return err
	}
	x.groups = t
	t.meshStep = meshStep{words: make([]int64, words+roleWords*r.count()), own: pendingSums{st: st, grads: x.reducer.Grads(), seen: x.reducer.Stats()}}
	if t.feeds {
		if x.observer != nil { // the buffers of any other model never change
			t.ahead = make([]byte, bytesIn(st.model[len(x.params):]))
		}
		if err := t.pipe.Send(kernels.Of([]int64{int64(len(t.ahead))})); err != nil {
			return err
		}
	}
	if t.feed == nobody {
		return nil
	}
	d, ahead := r.catalogue[t.feed], []int64{0}
	if err := t.pipe.Receive(kernels.Of(ahead)); err != nil {
		return err
	}
	if t.spare() {
		t.fed, x.observer = x.reducer.Buckets(), nil
	} else {
		st = r.copies[t.feed]
		if t.fed, err = gradsync.NewBuckets(gradsync.Layout{Params: st.model[:d.Params], Order: d.Order}, x.limits, x.memory); err != nil {
			return err
		}
	}
	t.passive = pendingSums{st: st, grads: t.fed.Grads(), buffers: make([]byte, ahead[0])}
	return nil
}

// freeCopy releases the buckets for the mesh coordinate that this rank backs up.
func (t *meshGroups) freeCopy() error {
	if t.fed == nil || t.spare() {
		return nil
	}
	return t.fed.Free()
}

// reduce is the model-parallel counterpart of stepper.reduce. It runs this rank's forward and backward passes for a
// step, and sums the gradients over the ranks. It also all-reduces w, the status that ranks exchange before they
// apply a step, and returns the result.
func (t *meshGroups) reduce(x *stepper, step Step, read Row, w controlVector) (controlVector, error) {
	t.pending = t.pending[:0]
	if !t.spare() {
		t.timings = &x.timings
		loss, err := x.pass(step, read)
		t.timings = nil
		if err == nil {
			err = x.checkFinite(loss)
		}
		if err != nil {
			return controlVector{}, err
		}
	}
	if x.nonFiniteCode != 0 {
		w[wordNonFinite] = int64(t.world.Rank())<<32 | x.nonFiniteCode
	}
	x.doing.Set(steptime.Waits)
	defer x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Compute)
	w[wordWork] = x.timings.Work()
	if err := t.complete(x, step.Weight); err != nil {
		return controlVector{}, err
	}
	x.markIgnored(&w)
	all, err := t.agree(x, w)
	if err == nil {
		err = x.ignored.sum(t.world, &all)
	}
	x.timings.SplitWait(all[wordWork], w[wordWork])
	x.timings.Record(steptime.Comm)
	return all, err
}

// complete waits until this rank has the step's summed gradients. These are the gradients of its own part of the
// model and, if it keeps a backup of another rank's state, those of that part too.
func (t *meshGroups) complete(x *stepper, weight int) error {
	if !t.spare() {
		x.reducer.Flush()
		if err := x.reducer.Finish(true); err != nil {
			return err
		}
		// With three or more replicas, the summation order depends on the offset in the bucket. Without this
		// broadcast, replicated tensors would drift apart within a tensor-parallel group.
		if t.replicas > 2 {
			if err := t.fromFirstPart(x.reducer.Grads()); err != nil {
				return err
			}
		}
		if err := t.sumTies(x.reducer.Grads()); err != nil {
			return err
		}
	}
	if err := t.relay(x, weight); err != nil {
		return err
	}
	if !t.spare() {
		t.pending = append(t.pending, t.own)
	}
	if t.feed != nobody {
		t.pending = append(t.pending, t.passive)
	}
	return nil
}

// sumTies sums the gradients of tied parameters. If more than two stages take part, the gradients are added in
// stage order, so that all replicas get bit-identical results regardless of their hosts.
func (t *meshGroups) sumTies(grads []Tensor) error {
	for _, x := range t.ties {
		if !x.trained {
			continue
		}
		if t.tied.Size() == 2 {
			if err := t.tied.AllReduce(grads[x.index].Data, kernels.Sum); err != nil {
				return err
			}
			continue
		}
		n := x.tensor.Bytes / kernels.Float32.Size()
		if len(t.gathered) < n*t.tied.Size() {
			t.gathered = make([]float32, n*t.tied.Size())
		}
		own := kernels.Of(t.gathered[n*t.tied.Rank():][:n])
		if x.index >= 0 {
			own = grads[x.index].Data
		}
		if err := t.tied.AllGather(kernels.Of(t.gathered[:n*t.tied.Size()]), own); err != nil {
			return err
		}
		sum := kernels.Of(t.gathered[n*x.stages[0]:][:n]).Bytes
		for _, stage := range x.stages[1:] {
			kernels.Fold(kernels.Sum, kernels.Float32, sum, kernels.Of(t.gathered[n*stage:][:n]).Bytes)
		}
		copy(own.Bytes, sum)
	}
	return nil
}

// relay sends this rank's summed gradients to its passive peer, the rank that keeps a backup of its state. It also
// receives the gradients for the backup that this rank keeps. The backup ranks form a ring, so each rank alternates
// between sending a bucket and receiving one.
func (t *meshGroups) relay(x *stepper, weight int) (err error) {
	var out, in int
	if t.feeds {
		out = x.reducer.Buckets().Len()
	}
	if t.feed != nobody {
		in = t.fed.Len()
	}
	for k := 0; k < max(out, in) && err == nil; k++ {
		if k < out {
			err = t.pipe.Send(kernels.Of(x.reducer.Buckets().Gradients(k)))
		}
		if k < in && err == nil {
			err = t.pipe.Receive(kernels.Of(t.fed.Gradients(k)))
		}
	}
	if len(t.ahead) > 0 && err == nil {
		t.foresee(x, weight)
		err = t.pipe.Send(kernels.Of(t.ahead))
	}
	if len(t.passive.buffers) > 0 && err == nil {
		err = t.pipe.Receive(kernels.Of(t.passive.buffers))
	}
	return err
}

// foresee computes the values that the model's buffers, such as batch norm statistics, will have after this step.
// It stores them in t.ahead and leaves the buffers unchanged. They are sent to the rank that keeps a backup of this
// rank's state, because that rank has no model with which to compute them.
func (t *meshGroups) foresee(x *stepper, weight int) {
	buffers, at := x.st.model[len(x.params):], 0
	for _, b := range buffers {
		at += copy(t.ahead[at:], b.Data.Bytes)
	}
	x.observer.Absorb(x.reducer.Stats(), weight)
	at = 0
	for _, b := range buffers {
		exchangeBytes(b.Data.Bytes, t.ahead[at:])
		at += len(b.Data.Bytes)
	}
}

// agree reduces the control vector over all ranks. The same all-reduce computes the whole model's loss and gradient
// norm, and detects whether data-parallel peers have diverged.
func (t *meshGroups) agree(x *stepper, w controlVector) (all controlVector, err error) {
	for i := range t.words {
		t.words[i] = math.MinInt64
	}
	copy(t.words, w[:])
	own := t.words[words+roleWords*t.roles.role:]
	own[roleHash], own[roleInverse] = w[wordHash], w[wordInverse]
	if t.replica == 0 {
		t.squares = optim.Squares{}
		if x.st.ClipNorm != 0 {
			for _, i := range t.counted {
				t.squares.Add(kernels.As[float32](x.reducer.Grads()[i].Data))
			}
		}
		own[roleLoss], own[roleSquares] = int64(math.Float32bits(x.reducer.Loss())), int64(math.Float64bits(t.squares.Sum()))
	}
	if err := t.world.AllReduce(kernels.Of(t.words), kernels.Max); err != nil {
		return all, err
	}
	copy(all[:], t.words)
	all[wordHash], all[wordInverse] = 0, ^0
	loss, squares := float32(0), 0.0
	for role := range t.count() {
		of := t.words[words+roleWords*role:]
		if role%t.role.Parts == 0 {
			loss += math.Float32frombits(uint32(of[roleLoss]))
		}
		squares += math.Float64frombits(uint64(of[roleSquares]))
		if of[roleHash] != ^of[roleInverse] {
			all[wordHash] = 1
		}
	}
	x.reducer.SetLoss(loss)
	t.length, t.last = math.Sqrt(squares), lastUpdate{}
	return all, nil
}

// apply runs the optimizer step on the state of this rank's mesh coordinate and on any backup that it keeps.
func (r *roles) apply(_ *stepper, rate, factor float64) error {
	r.last = lastUpdate{lastRate: rate, lastFactor: factor, lastApplied: 1}
	for _, p := range r.pending {
		if err := update(p.st.Optimizer, rate, factor, p.st.model[:len(p.grads)], p.grads); err != nil {
			return err
		}
		next := p.buffers
		for _, b := range p.st.model[len(p.grads):] {
			next = next[copy(b.Data.Bytes, next):]
		}
	}
	return nil
}

// rollForward lets a model-parallel rank catch up if other ranks have applied the last step and it has not. It
// applies that step to the rank's tensors. The state's counters are already up to date.
func (r *roles) rollForward(st *State) error {
	if r.last[lastApplied] != 0 {
		if err := r.apply(nil, r.last[lastRate], r.last[lastFactor]); err != nil {
			return err
		}
		if seen := r.pending[0].seen; len(seen) > 0 {
			st.Model.(Observer).Absorb(seen, st.after.weight)
		}
	}
	return st.updateAverage()
}
