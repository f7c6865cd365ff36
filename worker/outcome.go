package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// ErrResized is returned by EndStep on all ranks when the job is resized, or when the same ranks start a new
// generation because a link has changed speed. The training function should return it.
var ErrResized = errPlanned

// An Outcome describes a step that this rank has applied with another framework, such as PyTorch (see [Foreign]).
type Outcome struct {
	// Snapshot reports whether the program took a snapshot of its state after this step. Checkpoints and resizes
	// happen only after such steps.
	Snapshot bool
	// Loss is the mean over this rank's samples, and Weight is its weight in the mean over all ranks. Weight is 0
	// if the loss is unknown.
	Loss, Weight float64
	Samples      int // on this rank
	Epoch        int // from 1; 0 if unknown
	Steps        int // total for the run; 0 if unknown
	// Comm, Optimizer and Wait are the time that the step spent communicating, in the optimizer, and waiting for
	// slower ranks. The rest of the step counts as compute time.
	Comm, Optimizer, Wait time.Duration
	// Epochs, StepOfEpoch (from 1) and StepsPerEpoch are for the progress line; 0 if unknown.
	Epochs, StepOfEpoch, StepsPerEpoch int
	// Skipped reports that the program skipped the step's update because Session.NotFinite returned nil.
	Skipped bool
	// ReducedBytes is the number of bytes that the program all-reduced in this step without using the session's
	// communicator.
	ReducedBytes int64
}

// totals holds the values that the ranks sum in EndStep, such as the weighted loss and the sample count.
type totals [5]float64

const (
	totalLoss = iota
	totalWeight
	totalSamples
	totalSnapshots
	totalBeyond // ranks that are past --stop-after, or at the last step of a benchmark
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

// EndStep counts and reports a step that the program trained with another framework (see [Foreign]). It then
// performs any pending checkpoint, resize (ErrResized) or stop (ErrStopped). It is collective.
//
// EndStep first calls the function meet, in which the program checks that all ranks have reached the end of a step.
//
// If a rank is lost during EndStep and o.Snapshot is set, the step will not be repeated. It is therefore still
// reported, with this rank's loss.
func (s *Session) EndStep(o Outcome, meet func() error) error {
	if s.err != nil {
		return s.err
	}
	if s.st.Foreign == nil {
		return s.fail(errors.New("EndStep needs a State that is Foreign"))
	}
	if err := s.checkUnusedGPU(); err != nil {
		return s.fail(err)
	}
	if err := s.saving.checkHeld(); err != nil {
		return s.fail(err)
	}
	if s.p.guards.StopAfter > 0 && o.Epoch == 0 && s.at.Resumes != protocol.Overtaken && !s.st.inherited {
		s.Log("warning: --stop-after has no effect while the program does not report its epoch: use --max-steps")
	}
	s.st.step++
	s.p.emergency.empty.Store(false)
	s.net.reducedElsewhere = o.ReducedBytes
	s.st.after.epoch = max(o.Epoch-1, 0)
	s.p.at.Store(int64(s.jobStep()))
	s.comm.At(s.st.step + 1)
	b := &s.ownTimings
	b.Record(steptime.Compute)
	b.SplitCompute(o.Comm, o.Optimizer, o.Wait)
	if !o.Skipped {
		s.st.bad.row = 0
	}
	if r, ok := s.st.Foreign.(Replicated); ok && s.size > 1 && s.Verifies() {
		s.verifier.state = s.snapshot.refresh(r, s.p.guards.VerifyEvery)
	}

	all, sums, err := s.exchangeOutcome(o, meet)
	b.Record(steptime.Wait)
	if err != nil {
		if o.Snapshot {
			o.Samples *= s.size
			s.reporter.queue(o.report(s.totals(o)), b)
			s.reporter.flush()
		}
		return s.fail(err)
	}
	do := s.decide(all, protocol.Step{
		Number: s.st.step, NoSnapshot: int(sums[totalSnapshots]) < s.size,
		// Without BeginEpoch, the end of an epoch is detected only at the first step of the next.
		AtLimit: sums[totalBeyond] > 0 || s.atMaxSteps(),
	})
	if do.Repair && s.verifier.state != nil {
		if _, err := s.st.Foreign.Tensors(); err != nil { // downloads what a GPU holds
			return s.fail(err)
		}
		if _, err := s.verifier.check(); err != nil {
			return s.fail(err)
		}
	}
	err = s.concludeStep(do, o.report(sums), b)
	s.reporter.flush()
	err = cmp.Or(err, s.leaveIfDue())
	if do.Next == protocol.MeasureLinks && errors.As(err, new(restartError)) {
		return ErrResized // no rank has failed, so the program must not treat this as a failure
	}
	return err
}

// BeginEpoch sets the epoch, counted from 1, of a Foreign state's next step. If that epoch is beyond --stop-after,
// BeginEpoch saves the latest snapshot and returns an error that wraps ErrStopped. It is collective.
func (s *Session) BeginEpoch(epoch int) error {
	if s.err == nil && s.beyond(epoch) {
		return s.fail(s.pause())
	}
	return s.err
}

// exchangeOutcome performs the communication of EndStep. It calls the function meet, and then all-reduces the
// step's control vector and totals. It is collective.
func (s *Session) exchangeOutcome(o Outcome, meet func() error) (all protocol.Vector, sums totals, err error) {
	if s.ctx.Err() != nil { // a single rank has no collective that would fail
		return all, sums, context.Cause(s.ctx)
	}
	s.endVotes, s.endTotals = s.vote(), s.totals(o)
	s.Waiting(true)
	defer s.Waiting(false)
	if err = meet(); err == nil {
		err = s.comm.AllReduce(kernels.Of(s.endVotes[:]), kernels.Max)
	}
	if err == nil {
		err = s.comm.AllReduce(kernels.Of(s.endTotals[:]), kernels.Sum)
	}
	return s.endVotes, s.endTotals, err
}

// report returns the step's report, given its totals over all ranks.
func (o Outcome) report(sums totals) control.Report {
	return control.Report{
		Steps: o.Steps, Epoch: o.Epoch, Epochs: o.Epochs, StepOfEpoch: o.StepOfEpoch, StepsPerEpoch: o.StepsPerEpoch, Skipped: o.Skipped,
		Samples: int(sums[totalSamples]), Loss: sums[totalLoss] / sums[totalWeight], NoLoss: sums[totalWeight] == 0,
	}
}

// Replicated is the state of a program that trains with another framework (see [Foreign]) and whose snapshots are
// identical on all ranks, as in package dist. It gets the same safeguards as a Model: EndStep compares the
// snapshots between ranks, and --on-nan and --histograms work. The method Tensors must return the snapshot's own
// memory, so that a snapshot that has diverged can be repaired in place.
type Replicated interface {
	Foreign
	// Params returns the trained tensors of the newest snapshot, as float32.
	Params() []Tensor
	// Reload is called in EndStep after the snapshot has been repaired. The program must continue from it.
	Reload() error
	// Drop discards the snapshot, so that the next generation starts from a checkpoint.
	Drop()
}

// NotFinite applies the --on-nan policy to a step of a Replicated state in which a gradient was NaN or infinite. It
// is collective, and must be called before the step's snapshot is taken. If it returns nil, the program must skip
// the step's updates and call EndStep with Outcome.Skipped set.
func (s *Session) NotFinite(rank int, what string) error {
	r, ok := s.st.Foreign.(Replicated)
	if !ok {
		return s.fail(errors.New("NotFinite needs a State whose Foreign is Replicated"))
	}
	err := s.recovery.handleNonFinite(&NonFiniteError{Step: s.st.step + 1, Rank: rank, What: what})
	if !s.st.ready {
		r.Drop()
	}
	if err != nil {
		return s.fail(err)
	}
	return nil
}

// Verifies reports whether the ranks should check that their state and their data match. It returns false with
// --verify-every 0.
func (s *Session) Verifies() bool { return s.p.guards.VerifyEvery > 0 }
