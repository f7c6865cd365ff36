package worker

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// ErrResized is what EndStep returns on all ranks when the job changes its size: the training function
// should return it.
var ErrResized = errPlanned

// Outcome is what a rank with a Foreign state knows of the step that it has applied.
type Outcome struct {
	// Snapshot says that the newest snapshot is of this step. Only after such a step is a checkpoint
	// taken, or the job resized.
	Snapshot bool
	// Loss is the mean over this rank's samples. It counts by Weight, which is 0 where no loss is known.
	Loss, Weight float64
	Samples      int // of this rank
	Epoch        int // from 1; 0 if unknown
	Steps        int // of the whole run; 0 if unknown
	// Comm, Optimizer and Wait (for slower ranks) are parts of the step's time. The rest counts as computing.
	Comm, Optimizer, Wait time.Duration
	// Epochs, StepOfEpoch (from 1) and StepsPerEpoch are for the progress line; 0 if unknown.
	Epochs, StepOfEpoch, StepsPerEpoch int
	// Skipped marks a step that Session.NotFinite has told the program to skip.
	Skipped bool
	// ReducedBytes is how much the program has all-reduced in the step without the session's communicator.
	ReducedBytes int64
}

// totals are what the ranks add up after a step.
type totals [5]float64

const (
	totalLoss = iota
	totalWeight
	totalSamples
	totalSnapshots
	totalBeyond // ranks whose step was of an epoch beyond --stop-after, or the last of a benchmark
)

func (s *Session) totals(o Outcome) totals {
	t := totals{totalLoss: o.Loss * o.Weight, totalWeight: o.Weight, totalSamples: float64(o.Samples)}
	if o.Snapshot {
		t[totalSnapshots] = 1
	}
	if s.beyond(o.Epoch) || s.Benchmark() && s.st.step == o.Steps { // a benchmark skips what follows the last step
		t[totalBeyond] = 1
	}
	return t
}

// EndStep counts and reports a step of a Foreign state, and does what is due after it: a checkpoint, a
// resize (ErrResized) or a stop (ErrStopped). It is collective.
//
// meet runs first, and is the program's way to find out whether all ranks are at the end of a step. A step
// with a snapshot is reported also where a rank is lost now, with this rank's loss, because it isn't repeated.
func (s *Session) EndStep(o Outcome, meet func() error) error {
	if s.err != nil {
		return s.err
	}
	if s.st.Foreign == nil {
		return s.fail(errors.New("EndStep needs a State that is Foreign"))
	}
	if err := s.checkHeld(); err != nil {
		return s.fail(err)
	}
	s.st.step++
	s.reducedElsewhere = o.ReducedBytes
	s.st.after.epoch = max(o.Epoch-1, 0)
	s.p.at.Store(int64(s.jobStep()))
	s.comm.At(s.st.step + 1)
	b := &s.ownBill
	b.charge(&b.compute)
	b.comm, b.optimizer, b.wait, b.compute = o.Comm, o.Optimizer, o.Wait, max(b.compute-o.Comm-o.Optimizer-o.Wait, 0)
	s.prepareReplicated(o)

	all, sums, err := s.exchangeOutcome(o, meet)
	b.charge(&b.wait)
	if err != nil {
		if o.Snapshot {
			o.Samples *= s.size
			s.reportOutcome(o, s.totals(o))
		}
		return s.fail(err)
	}
	if err := s.repairReplicated(all); err != nil {
		return s.fail(err)
	}
	s.saving.stale = int(sums[totalSnapshots]) < s.size
	pauses := sums[totalBeyond] > 0 // without BeginEpoch, only a step of the next epoch shows that one is over
	pauses = pauses || s.atMaxSteps()
	switch {
	case all[wordStop] != 0:
		err = s.SaveHeld()
	case !pauses:
		err = s.checkpoint(Step{Epoch: s.st.after.epoch}, all)
	}
	b.charge(&b.save)
	s.reportOutcome(o, sums)
	switch {
	case err != nil:
		return s.fail(err)
	case all[wordStop] != 0:
		return s.fail(ErrStopped)
	case pauses:
		return s.fail(s.pause())
	case all[wordGeneration] > int64(s.gen.ID) && !s.saving.stale:
		s.abreast = true
		return s.fail(ErrResized)
	}
	return nil
}

// BeginEpoch tells the job the epoch, from 1, of a Foreign state's next step. If --stop-after ends the job
// before that epoch, BeginEpoch saves the newest snapshot and returns an ErrStopped. It is collective.
func (s *Session) BeginEpoch(epoch int) error {
	if s.err == nil && s.beyond(epoch) {
		return s.fail(s.pause())
	}
	return s.err
}

// exchangeOutcome returns the world's control word and totals.
func (s *Session) exchangeOutcome(o Outcome, meet func() error) (all word, sums totals, err error) {
	if s.ctx.Err() != nil { // a rank alone has no peers to hear it from
		return all, sums, context.Cause(s.ctx)
	}
	all, sums = s.word(), s.totals(o)
	s.Waiting(true)
	defer s.Waiting(false)
	if err = meet(); err == nil {
		err = s.comm.AllReduce(kernels.Of(all[:]), kernels.Max)
	}
	if err == nil {
		err = s.comm.AllReduce(kernels.Of(sums[:]), kernels.Sum)
	}
	return all, sums, err
}

func (s *Session) reportOutcome(o Outcome, sums totals) {
	r := control.Report{
		Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Size: s.size, T: float64(time.Now().UnixMicro()) / 1e6,
		Step: s.st.step, Steps: o.Steps, Epoch: o.Epoch, Samples: int(sums[totalSamples]), NoLoss: sums[totalWeight] == 0,
		Epochs: o.Epochs, StepOfEpoch: o.StepOfEpoch, StepsPerEpoch: o.StepsPerEpoch, Skipped: o.Skipped,
	}
	loss := sums[totalLoss] / sums[totalWeight]
	if r.NotFinite = math.IsNaN(loss) || math.IsInf(loss, 0); !r.NotFinite {
		r.Loss = loss
	}
	r.Histograms = s.histograms()
	s.ownBill.close(&r)
	s.hold(r)
	s.release()
}
