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
)

// word is the control word: what ranks must know of each other before a step is applied.
// It is max-reduced over all ranks beside the last bucket, so that every rank acts alike
// after the same step.
type word [words]int64

const (
	wordGeneration = iota // newest generation that a rank has seen
	wordStop              // 1: stop after this step
	wordCheckpoint        // 1: save after this step
	wordSaving            // a rank that is still busy with the checkpoint before, + 1
	wordNonFinite         // what of which rank is not finite: rank << 32 | stepper.odd
	wordHash              // of a part of the state
	wordInverse           // its complement
	wordWork              // longest work of a rank in this step, in nanoseconds
	wordLinks             // 1: measure the links between hosts after this step
	wordTargets           // targets per sample, if a rank has ignored some in this step
	words
)

// oddSum is wordNonFinite where what the ranks have is finite and its sum in float16 isn't,
// which each of them finds out: the values of others are less.
const oddSum = math.MaxInt64

// stepper runs the steps of a session: it owns what is needed for one step and nothing that
// must survive it.
type stepper struct {
	sums
	route   route
	limits  limits    // of the buckets
	team    *team     // nil where each rank holds the whole model
	hidden  inspector // the route, where the host doesn't see gradients
	doing   *activity
	st      *State
	sees    Observer // the model, where it is one
	sure    Sure     // the same
	params  []Tensor
	owned   [][]int // numbers of each bucket that belong to each rank, where the optimizer is sharded
	sparse  *sparseRows
	tables  *tableStep // nil without divided tables
	feed    *feed
	ahead   *prefetch // nil where Train is told how to read a row
	word    word
	ignored ignoredTargets
	bill    bill
	scaling scaling // of the gradients that are sent in this step
	norm    float64 // of the averaged gradients, where it was computed
	squares optim.Squares
	failed  error // in the midst of a pass
	odd     int64 // what of this rank is not finite: 0 nothing, 1 the loss, 2 + a parameter
	first   bool  // in the first part of a step
	last    bool  // in the last part of a step
	ready   func(param int, grad []float32)
	draws   Drawer // the model, where it is one
	release func() // takes the buckets from the model
}

func newStepper(c *collective.Comm, st *State, l limits, m memory, doing *activity) (*stepper, error) {
	f, err := newFeed(st.Model)
	if err != nil {
		return nil, err
	}
	sees, seen := observer(st.Model)
	params := st.Model.Params()
	if len(params) == 0 && st.Stages < 2 && st.tables == nil { // a stage may be frozen
		return nil, errors.New("the model has no parameters")
	}
	rows, err := newSparseRows(st.Model, c.Size())
	if err != nil {
		return nil, err
	}
	carried := contents{params: params, order: st.Model.BackwardOrder(), sparse: sparseParams(st.Model), seen: seen}
	if st.Wire != kernels.Float32 && c.Size() > 1 {
		carried.wire = st.Wire
	}
	binder, binds := st.Model.(GradientBinder)
	binds = binds && st.Accumulate == 1
	if st.scattered != nil { // its lender has the gradients, and the buckets only the loss
		carried.sparse, binds = carried.order, false
	}
	if st.meets && binds {
		if carried.apart, err = unanimous(c, st.placement != nil); err != nil {
			return nil, err
		}
	}
	b, err := newBuckets(carried, l, m)
	if err != nil {
		return nil, err
	}
	x := &stepper{limits: l, doing: doing, st: st, sees: sees, params: params, sparse: rows, feed: f}
	x.sums = sums{comm: c, buckets: b, handles: make([]*collective.Handle, len(b.list))}
	if x.route, err = x.findRoute(binds, carried.apart); err != nil {
		return nil, errors.Join(err, b.free())
	}
	x.hidden, _ = x.route.(inspector)
	if st.held != nil {
		if err := st.held.equip(x); err != nil {
			return nil, errors.Join(err, x.route.close(), b.free())
		}
	}
	x.ready = x.gradient
	x.bill.open(&doing.past)
	x.release = func() {}
	if binds {
		x.release = b.bind(binder)
	}
	x.draws, _ = st.Model.(Drawer)
	x.sure, _ = st.Model.(Sure)
	if m, ok := st.Model.(Summer); ok {
		release := x.release
		m.SumBy(x.sum)
		x.release = func() {
			m.SumBy(nil)
			release()
		}
	}
	return x, nil
}

// free gives back the buckets and ends reading ahead. Nothing else is under way any more. A
// nil stepper has neither.
func (x *stepper) free() error {
	if x == nil {
		return nil
	}
	x.ahead.join()
	x.release()
	return errors.Join(x.route.close(), x.buckets.free())
}

// gradient takes a gradient out of the backward pass and sends its bucket on its way once
// that is complete, while the pass goes on. The last bucket waits for the loss.
func (x *stepper) gradient(param int, grad []float32) {
	sparse := x.sparse.add(param, grad)
	if here := sparse || x.hidden == nil; x.odd == 0 && here && !(x.sure != nil && x.sure.FiniteGradient()) && !kernels.Finite(grad) {
		x.odd = int64(param) + 2
	}
	if x.buckets.of[param] < 0 {
		return
	}
	x.buckets.add(param, grad, x.first)
	if !x.last {
		return
	}
	if k := x.buckets.full(param); k >= 0 && k < len(x.buckets.list)-1 && x.failed == nil {
		x.failed = x.route.ready(k)
	}
}

// sum adds up numbers over all ranks in the midst of a pass. Buckets under way are on other
// lanes.
func (x *stepper) sum(numbers []float32) error {
	x.bill.charge(&x.bill.compute)
	x.doing.set(waits)
	err := x.comm.AllReduce(kernels.Of(numbers), kernels.Sum)
	x.doing.set(works)
	x.bill.charge(&x.bill.comm)
	return err
}

// observer is m as an Observer, if it is one that sees anything, and how many numbers.
func observer(m Model) (Observer, int) {
	o, ok := m.(Observer)
	if !ok || len(o.Observed()) == 0 {
		return nil, 0
	}
	return o, len(o.Observed())
}

// observe adds up what the model has seen of a part of a step.
func (x *stepper) observe() {
	if x.sees == nil {
		return
	}
	for i, v := range x.sees.Observed() {
		x.buckets.seen[i] += v
	}
}

// reduce runs the model over this rank's share and sums gradients and losses over all
// ranks. The result lies in the buckets. w is this rank's control word; it returns the
// world's.
func (x *stepper) reduce(step Step, read Row, w word) (word, error) {
	x.norm, x.odd, x.scaling, x.ignored = 0, 0, x.st.scaling, ignoredTargets{}
	x.bill.charge(&x.bill.other)
	x.begin()
	x.sparse.begin()
	x.st.placement.scale(x.scaling)
	if x.team != nil {
		return x.team.reduce(x, step, read, w)
	}
	if err := x.tables.begin(step, read); err != nil {
		return word{}, err
	}
	loss, err := x.pass(step, read)
	if err == nil {
		err = x.judge(loss)
	}
	if err != nil {
		return word{}, err // the session ends: closing its mesh ends the buckets under way
	}
	return x.agree(w)
}

// pass runs the model over this rank's share, part by part. Buckets begin to travel in the last part.
func (x *stepper) pass(step Step, read Row) (loss float64, err error) {
	if m, ok := x.st.Model.(batchSized); ok {
		m.SetBatchSize(step.Weight)
	}
	if x.team != nil && x.team.pipeline != nil {
		return x.team.pipeline.pass(x, step, read)
	}
	m, parts := x.st.Model, x.st.Accumulate
	for part := range parts {
		x.doing.set(works)
		lo := min(part*m.Rows(), len(step.Samples))
		hi := min(lo+m.Rows(), len(step.Samples))
		x.first, x.last = part == 0, part == parts-1
		if err := x.fill(step, lo, hi, read); err != nil {
			return 0, err
		}
		x.bill.charge(&x.bill.input)
		if x.draws != nil {
			x.draws.Draw(x.st.batches.Seed, step.Epoch, step.Samples[lo:hi])
		}
		l, err := m.Backward(x.ready)
		x.bill.charge(&x.bill.compute)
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

// judge finds out whether this rank's gradients and its loss are finite.
func (x *stepper) judge(loss float64) error {
	if x.hidden != nil {
		param, err := x.hidden.inspect()
		if err != nil {
			return err
		}
		if param >= 0 {
			x.odd = int64(param) + 2
		}
	}
	*x.buckets.loss = float32(loss)
	if x.odd == 0 && (math.IsNaN(loss) || math.IsInf(loss, 0)) {
		x.odd = 1
	}
	return nil
}

// agree exchanges control words, and has the sums of the gradients where the optimizer takes them if all
// ranks' are finite.
func (x *stepper) agree(w word) (word, error) {
	if x.odd != 0 {
		w[wordNonFinite] = int64(x.comm.Rank())<<32 | x.odd
	}
	x.doing.set(waits)
	x.bill.charge(&x.bill.compute)
	w[wordWork] = x.bill.work()
	x.start(len(x.buckets.list) - 1)
	x.word = w
	x.markIgnored(&x.word)
	err := x.tables.finish()
	if err == nil {
		err = x.comm.AllReduce(kernels.Of(x.word[:]), kernels.Max)
	}
	x.bill.settle(x.word[wordWork], w[wordWork])
	if err == nil {
		err = x.ignored.sum(x.comm, &x.word)
	}
	if err == nil {
		err = x.sparse.gather(x.comm)
	}
	late := x.route.finish(err == nil && x.word[wordNonFinite] == 0)
	if errors.Is(late, errTooLarge) {
		x.word[wordNonFinite], late = oddSum, nil
	}
	if err == nil {
		err = late
	}
	x.bill.charge(&x.bill.comm)
	x.doing.set(works)
	return x.word, err
}

// fill puts the samples from lo to hi of a step into the model.
func (x *stepper) fill(step Step, lo, hi int, read Row) error {
	if x.tables != nil {
		x.tables.fill(lo, hi)
		return nil
	}
	if x.ahead == nil {
		return x.feed.fill(step.Samples[lo:hi], read)
	}
	rows, err := x.ahead.rows(step.Number)
	if err == nil {
		x.feed.take(rows, lo, hi)
	}
	return err
}

// nonFinite says what was found.
func (x *stepper) nonFinite(w word) *NonFiniteError {
	odd := w[wordNonFinite]
	if odd == oddSum {
		return &NonFiniteError{Step: x.st.step + 1, What: fmt.Sprintf("the sum of gradients in %v", x.buckets.wire)}
	}
	e := &NonFiniteError{Step: x.st.step + 1, Rank: int(odd >> 32), What: "the loss"}
	if param := odd&(1<<32-1) - 2; param >= 0 && x.team != nil {
		e.What = "the gradient of " + x.team.catalogue[x.team.roster.posts[e.Rank].role].Tensors[param].Name
	} else if k := int(param) - len(x.params); k >= 0 && x.tables != nil {
		e.What = "the gradient of " + x.tables.list[k].Name
	} else if param >= 0 {
		e.What = "the gradient of " + x.buckets.grads[param].Name
	}
	return e
}

// report turns a step that was applied, or skipped, into what the launcher is told.
func (s *Session) report(step Step, loss float64, skipped bool) {
	from := s.shares.from
	_, _, done := s.shares.find(from, step.Number, s.replicas())
	r := control.Report{
		Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Size: s.size,
		T: float64(time.Now().UnixMicro()) / 1e6, Step: step.Number + 1, Steps: s.shares.total(from, s.replicas()),
		Epoch: step.Epoch + 1, Epochs: s.shares.Epochs,
		StepOfEpoch: done + 1, StepsPerEpoch: s.shares.ofEpoch(from, step.Epoch, s.replicas()), Samples: step.Weight,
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
	s.timeLinks(&s.stepper.bill)
	s.stepper.bill.close(&r)
	s.hold(r)
}
