package worker

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Progress describes a step of Session.Sum for progress reports.
type Progress struct {
	What     string // the unit of work, such as "trees"
	Done, Of int    // units done and in total; Of is 0 if unknown
	Loss     float64
	NoLoss   bool
	Samples  int // over all ranks
}

// Sum runs one step of an algorithm without gradients, such as k-means or boosted trees. It sums vectors over all
// ranks in place, and then calls apply, which updates State.Extra or calls Keep. apply must make the same changes
// on every rank and must not communicate. The ranks compare those changes, and the job fails if they differ. Sum is
// collective.
//
// As with Train, the step is either applied on all ranks or, after a failure, repeated by the job's next set of
// ranks. The step is reported to the launcher. Any pending checkpoint, stop or resize takes place after it. A stop
// or a resize ends the session with an error.
func (s *Session) Sum(vectors []kernels.Vector, apply func() Progress) error {
	if s.err != nil {
		return s.err
	}
	if s.replay != nil {
		return s.fail(BadInput(errors.New("Sum was called after the last step of its phase: make the program continue from StepsDone")))
	}
	if s.st.Model != nil || s.st.Foreign != nil {
		return s.fail(errors.New("Sum needs a State without a Model: Train and Sum count the same steps"))
	}
	s.release()
	if s.atMaxSteps() {
		return s.fail(s.pause())
	}
	s.comm.At(s.st.step + 1)
	if err := s.AllSum(vectors...); err != nil {
		return err
	}
	all := s.controlVector()
	s.sumVerifier.mark(&all)
	if err := s.runCollectives(func() error { return s.comm.AllReduce(kernels.Of(all[:]), kernels.Max) }); err != nil {
		return err
	}
	b := &s.ownTimings
	s.st.kept = s.st.kept.including(s.asked)
	s.applying = true
	progress := s.sumVerifier.watch(s.st, all, apply)
	s.applying = false
	s.st.step++
	s.p.at.Store(int64(s.jobStep()))
	b.Record(steptime.Optimizer)

	err := s.verifySum()
	if err == nil && !s.counts {
		s.counts, err = true, s.beginSaving()
	}
	if err == nil {
		err = s.checkpoint(Step{}, all)
	}
	b.Record(steptime.Save)
	s.reportProgress(progress)
	switch {
	case err != nil:
		return s.fail(err)
	case all[wordStop] != 0:
		return s.fail(ErrStopped)
	case all[wordGeneration] > int64(s.gen.ID):
		s.abreast = true
		return s.fail(ErrResized)
	}
	return s.err
}

// AllSum sums vectors over all ranks in place, without ending the step. Use it for intermediate sums in a step that
// a call to [Session.Sum] completes. It is collective.
func (s *Session) AllSum(vectors ...kernels.Vector) error {
	s.p.phases.collective.Store(true)
	s.offerWhole(false)
	return s.runCollectives(func() error {
		for _, v := range vectors {
			if len(v.Bytes) == 0 {
				continue
			}
			if err := s.comm.AllReduce(v, kernels.Sum); err != nil {
				return err
			}
		}
		return nil
	})
}

// runCollectives calls collectives and records its duration as communication time. The time before the call is
// recorded as compute time.
func (s *Session) runCollectives(collectives func() error) error {
	if s.err != nil {
		return s.err
	}
	if s.ctx.Err() != nil { // a single rank has no collective that would fail
		return s.fail(context.Cause(s.ctx))
	}
	b := &s.ownTimings
	b.Record(steptime.Compute)
	s.p.doing.Set(steptime.Waits)
	err := collectives()
	s.p.doing.Set(steptime.Works)
	b.Record(steptime.Comm)
	if err != nil {
		return s.fail(err)
	}
	return nil
}

func (s *Session) reportProgress(p Progress) {
	r := control.Report{
		Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Size: s.size, T: float64(time.Now().UnixMicro()) / 1e6,
		Step: s.st.step, What: p.What, StepOfEpoch: p.Done, StepsPerEpoch: p.Of, Samples: p.Samples, NoLoss: p.NoLoss,
	}
	if p.Of > 0 && !p.NoLoss { // steps without a loss are preparation, so the total is unknown
		r.Steps = r.Step + max(p.Of-p.Done, 0)
	}
	if r.NotFinite = p.NoLoss || math.IsNaN(p.Loss) || math.IsInf(p.Loss, 0); !r.NotFinite {
		r.Loss = p.Loss
	}
	s.ownTimings.Close(&r)
	s.hold(r)
}
