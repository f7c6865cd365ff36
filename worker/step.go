package worker

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A controlVector holds what ranks must know about each other before a step is applied. It is max-reduced over all
// ranks alongside the last bucket, so that all ranks take the same action after the same step.
type controlVector [words]int64

const (
	wordGeneration = iota // newest generation that a rank has seen
	wordStop              // 1: stop after this step
	wordCheckpoint        // 1: save after this step
	wordSaving            // 1 + a rank that is still writing the previous checkpoint
	wordNonFinite         // the non-finite value, as rank << 32 | stepper.nonFiniteCode
	wordHash              // hash of a slice of the state
	wordInverse           // bitwise complement of that hash
	wordWork              // longest work time of any rank in this step, in nanoseconds
	wordLinks             // 1: measure the links between hosts after this step
	wordTargets           // targets per sample, if any rank ignored targets in this step
	words
)

// oddSum is the value of a controlVector's wordNonFinite entry if every rank's gradients are finite but their
// float16 sum overflows. Each rank detects that case on its own. oddSum is larger than any other value of the
// entry.
const oddSum = math.MaxInt64

// A stepper runs the training steps of a session: the forward and backward passes, the gradient all-reduce and the
// optimizer update. It owns only per-step state.
type stepper struct {
	comm          *collective.Comm // the data-parallel ranks
	reducer       *gradsync.Reducer
	limits        gradsync.Limits
	memory        gradsync.Allocator
	late          bool        // communicate only after the backward pass, because no core is free earlier
	groups        *meshGroups // nil without model parallelism
	doing         *steptime.Activity
	st            *State
	observer      Observer      // the model, if it implements the interface
	finiteChecker FiniteChecker // the model, if it implements the interface
	params        []Tensor
	owned         [][]int    // by bucket and rank: elements owned, with ShardOptimizer
	tables        *tableStep // nil without row-sharded tables
	feed          *input.Feed
	ahead         *input.Prefetch // nil if Train is given a Row
	word          controlVector
	ignored       ignoredTargets
	timings       steptime.Timer
	norm          float64 // norm of the averaged gradients, if it was computed
	squares       optim.Squares
	failed        error // error from a gradient callback
	nonFiniteCode int64 // this rank's non-finite value: 0 none, 1 the loss, 2 + a parameter index
	first         bool  // in the first micro-batch
	last          bool  // in the last micro-batch
	ready         func(param int, grad []float32)
	seeder        Seeder // the model, if it implements the interface
	release       func() // removes the all-reduce function from the model
}

func newStepper(c *collective.Comm, st *State, l gradsync.Limits, m gradsync.Allocator, doing *steptime.Activity) (*stepper, error) {
	f, err := newFeed(st.Model)
	if err != nil {
		return nil, err
	}
	sees, seen := observer(st.Model)
	params := st.Model.Params()
	if len(params) == 0 && st.Stages < 2 && st.tables == nil { // a stage may be frozen
		return nil, errors.New("the model has no parameters")
	}
	x := &stepper{comm: c, limits: l, memory: m, doing: doing, st: st, observer: sees, params: params, feed: f}
	config := gradsync.Config{
		Comm: c, Layout: gradsync.Layout{Params: params, Order: st.Model.BackwardOrder(), Stats: seen, Wire: st.Wire},
		Sparse: sparseParams(st.Model), Limits: l, Memory: m, Placement: st.placement, PeerAccess: st.peerAccess,
		NeedsNorm: st.ClipNorm != 0, Timer: &x.timings, Activity: doing,
	}
	if st.fsdp != nil { // the fsdpRunner handles gradients, so the buckets hold only the loss
		config.Layout.Unbucketed = config.Layout.Order
	} else if binder, ok := st.Model.(GradientBinder); ok && st.Accumulate == 1 {
		config.Binder = binder
	}
	if x.reducer, err = gradsync.New(config); err != nil {
		return nil, err
	}
	if st.held != nil {
		if err := st.held.initStepper(x); err != nil {
			return nil, errors.Join(err, x.reducer.Close())
		}
	}
	x.ready = x.gradient
	x.timings.Open(doing)
	x.release = func() {}
	x.seeder, _ = st.Model.(Seeder)
	x.finiteChecker, _ = st.Model.(FiniteChecker)
	if m, ok := st.Model.(AllReduceUser); ok {
		m.SumBy(x.sum)
		x.release = func() { m.SumBy(nil) }
	}
	return x, nil
}

// free releases the buckets and stops prefetching. No operation may be in flight. It does nothing on a nil stepper.
func (x *stepper) free() error {
	if x == nil {
		return nil
	}
	x.ahead.Close()
	x.release()
	return x.reducer.Close()
}

// leave ends the stepper's communication that does not use the session's communicator directly: background embedding
// lookups, and the reducer's own communicator. It does nothing on a nil stepper.
func (x *stepper) leave() error {
	if x == nil {
		return nil
	}
	x.tables.join()
	return x.reducer.Disconnect()
}

// gradient receives a gradient from the backward pass, and starts reducing its bucket once that is complete. The
// last bucket waits for the loss.
func (x *stepper) gradient(param int, grad []float32) {
	if x.nonFiniteCode == 0 && x.reducer.OnHost(param) && !(x.finiteChecker != nil && x.finiteChecker.FiniteGradient()) && !kernels.Finite(grad) {
		x.nonFiniteCode = int64(param) + 2
	}
	if x.failed == nil {
		x.failed = x.reducer.Add(param, grad, x.first, x.last)
	}
}

// sum all-reduces numbers in place during a forward or backward pass, as synchronized batch normalization needs.
// Buckets in flight use other lanes.
func (x *stepper) sum(numbers []float32) error {
	x.timings.Record(steptime.Compute)
	x.doing.Set(steptime.Waits)
	err := x.comm.AllReduce(kernels.Of(numbers), kernels.Sum)
	x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Comm)
	return err
}

// observer returns m as an Observer and the number of its statistics, or nil if it has none.
func observer(m Model) (Observer, int) {
	o, ok := m.(Observer)
	if !ok || len(o.Observed()) == 0 {
		return nil, 0
	}
	return o, len(o.Observed())
}

// observe accumulates the Observer statistics of a micro-batch.
func (x *stepper) observe() {
	if x.observer == nil {
		return
	}
	stats := x.reducer.Stats()
	for i, v := range x.observer.Observed() {
		stats[i] += v
	}
}

// reduce runs the model on this rank's samples, and sums gradients and losses over all ranks into the buckets. It
// takes this rank's control vector and returns the reduced one.
func (x *stepper) reduce(step Step, read Row, w controlVector) (controlVector, error) {
	x.norm, x.nonFiniteCode, x.ignored = 0, 0, ignoredTargets{}
	x.timings.Record(steptime.Other)
	x.reducer.Begin(x.st.scaling)
	if x.groups != nil {
		return x.groups.reduce(x, step, read, w)
	}
	if err := x.tables.begin(step, read); err != nil {
		return controlVector{}, err
	}
	loss, err := x.pass(step, read)
	if err == nil {
		err = x.checkFinite(loss)
	}
	if err != nil {
		return controlVector{}, err // closing the session's mesh cancels the buckets in flight
	}
	return x.agree(w)
}

// pass runs the model on this rank's micro-batches. Buckets are reduced during the last one.
func (x *stepper) pass(step Step, read Row) (loss float64, err error) {
	if m, ok := x.st.Model.(batchSized); ok {
		m.SetBatchSize(step.Weight)
	}
	if x.groups != nil && x.groups.pipeline != nil {
		return x.groups.pipeline.pass(x, step, read)
	}
	m, parts := x.st.Model, x.st.Accumulate
	for part := range parts {
		x.doing.Set(steptime.Works)
		lo := min(part*m.Rows(), len(step.Samples))
		hi := min(lo+m.Rows(), len(step.Samples))
		x.first, x.last = part == 0, part == parts-1
		if err := x.fill(step, lo, hi, read); err != nil {
			return 0, err
		}
		x.timings.Record(steptime.Input)
		if x.seeder != nil {
			x.seeder.Draw(x.st.batches.Seed, step.Epoch, step.Samples[lo:hi])
		}
		l, err := m.Backward(x.ready)
		x.timings.Record(steptime.Compute)
		if err == nil {
			err = x.failed
		}
		if err != nil {
			return 0, err
		}
		loss += l
		x.observe()
		x.countIgnored(hi - lo)
	}
	return loss, nil
}

// checkFinite stores this rank's loss in the last gradient bucket, which sums it over the ranks. It sets
// x.nonFiniteCode if the loss, or a gradient that is on the GPU, is NaN or infinite.
func (x *stepper) checkFinite(loss float64) error {
	param, err := x.reducer.Inspect()
	if err != nil {
		return err
	}
	if param >= 0 {
		x.nonFiniteCode = int64(param) + 2
	}
	x.reducer.SetLoss(float32(loss))
	if x.nonFiniteCode == 0 && (math.IsNaN(loss) || math.IsInf(loss, 0)) {
		x.nonFiniteCode = 1
	}
	return nil
}

// agree reduces the control vector. If all ranks' gradients are finite, it delivers their sums to the optimizer.
func (x *stepper) agree(w controlVector) (controlVector, error) {
	if x.nonFiniteCode != 0 {
		w[wordNonFinite] = int64(x.comm.Rank())<<32 | x.nonFiniteCode
	}
	x.doing.Set(steptime.Waits)
	x.timings.Record(steptime.Compute)
	w[wordWork] = x.timings.Work()
	x.reducer.Flush()
	x.word = w
	x.markIgnored(&x.word)
	err := x.tables.finish()
	if err == nil {
		err = x.comm.AllReduce(kernels.Of(x.word[:]), kernels.Max)
	}
	x.timings.SplitWait(x.word[wordWork], w[wordWork])
	if err == nil {
		err = x.ignored.sum(x.comm, &x.word)
	}
	if err == nil {
		err = x.reducer.GatherRows()
	}
	finite := err == nil && x.word[wordNonFinite] == 0
	late := x.reducer.Finish(finite)
	if late == nil && finite && x.st.fsdp != nil {
		late = x.st.fsdp.sumSquares(x)
	}
	if errors.Is(late, gradsync.ErrOverflow) {
		x.word[wordNonFinite], late = oddSum, nil
	}
	if err == nil {
		err = late
	}
	x.timings.Record(steptime.Comm)
	x.doing.Set(steptime.Works)
	return x.word, err
}

// fill writes samples [lo, hi) of a step into the model's inputs.
func (x *stepper) fill(step Step, lo, hi int, read Row) error {
	if x.tables != nil {
		x.tables.fill(lo, hi)
		return nil
	}
	if x.ahead == nil {
		return x.feed.Fill(step.Samples[lo:hi], read)
	}
	rows, err := x.ahead.Batch(step.Number)
	if err == nil {
		x.feed.Take(rows, lo, hi)
	}
	return err
}

// nonFinite returns the error for the NaN or infinity that the reduced control vector w reports, with the rank and
// the gradient or loss at fault.
func (x *stepper) nonFinite(w controlVector) *NonFiniteError {
	odd := w[wordNonFinite]
	if odd == oddSum {
		return &NonFiniteError{Step: x.st.step + 1, What: fmt.Sprintf("the sum of gradients in %v", x.reducer.Wire())}
	}
	e := &NonFiniteError{Step: x.st.step + 1, Rank: int(odd >> 32), What: "the loss"}
	if param := odd&(1<<32-1) - 2; param >= 0 && x.groups != nil {
		e.What = "the gradient of " + x.groups.catalogue[x.groups.assignment.byRank[e.Rank].role].Tensors[param].Name
	} else if k := int(param) - len(x.params); k >= 0 && x.tables != nil {
		e.What = "the gradient of " + x.tables.list[k].Name
	} else if param >= 0 {
		e.What = "the gradient of " + x.reducer.Grads()[param].Name
	}
	return e
}

// report prepares the launcher's report for a step that was applied or skipped.
func (s *Session) report(step Step, loss float64, skipped bool) {
	from := s.shares.From
	_, _, done := s.shares.Find(from, step.Number, s.replicas())
	r := control.Report{
		Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Size: s.size,
		T: float64(time.Now().UnixMicro()) / 1e6, Step: step.Number + 1, Steps: s.shares.Total(from, s.replicas()),
		Epoch: step.Epoch + 1, Epochs: s.shares.Epochs,
		StepOfEpoch: done + 1, StepsPerEpoch: s.shares.StepsInEpoch(from, step.Epoch, s.replicas()), Samples: step.Weight,
		Skipped: skipped,
	}
	r.NoLoss = s.stepper.ignored.all(step.Weight)
	if r.NotFinite = r.NoLoss || math.IsNaN(loss) || math.IsInf(loss, 0); !r.NotFinite {
		r.Loss = loss
	}
	if !math.IsInf(s.stepper.norm, 0) && !math.IsNaN(s.stepper.norm) {
		r.GradNorm = s.stepper.norm
	}
	r.Histograms = s.histograms()
	s.watch.Step(s.stepper.timings.Blocked())
	s.stepper.timings.Close(&r)
	s.hold(r)
}
