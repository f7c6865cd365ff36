package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Train runs one training step. It reads this rank's samples with read or, if read is omitted, takes them from the
// sampler's prefetched Data. It runs the forward and backward passes, averages the gradients over all ranks
// concurrently with the backward pass, and applies them.
//
// Train returns the mean loss over the global batch. If the loss ignores some targets, the mean is over the
// remaining targets, and is 0 if all are ignored.
//
// Train is collective. The step is either applied on all ranks or, if a rank was lost, repeated in the next
// generation. With gorun's --on-nan skip, a non-finite step is counted but changes nothing, and the loss may be
// NaN.
func (s *Session) Train(step Step, read ...Row) (loss float64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	defer s.working(s.working(true))
	if s.repeats {
		return s.st.after.loss, nil
	}
	if s.stepper == nil {
		return 0, s.fail(errors.New("Train needs a step from Steps"))
	}
	if step.Number != s.st.step {
		return 0, s.fail(fmt.Errorf("step %d was passed to Train after %d were applied: pass the one that Steps gave", step.Number, s.st.step))
	}
	s.release()
	s.st.after.stage = nextStep
	if s.ctx.Err() != nil { // a single rank has no collective that would fail
		return 0, s.fail(context.Cause(s.ctx))
	}
	row, err := s.row(read)
	if row != nil && step.Number == s.st.position.Series.Step {
		row = s.stepper.feed.Guarded(row)
	}
	if err == nil {
		err = s.st.placement.MoveToDevice()
	}
	if err != nil {
		return 0, s.fail(err)
	}
	all, err := s.step(step, row)
	if err == nil {
		err = s.checkData(step, row)
	}
	if err != nil {
		return 0, s.fail(err)
	}
	skipped, bad := !all.finite(), s.st.bad
	if !skipped {
		s.st.bad.row = 0
	} else if err := s.handleNonFinite(s.stepper.nonFinite(all)); err != nil {
		return 0, s.fail(err)
	}
	if loss, err = s.stepper.apply(skipped); err != nil {
		s.st.bad = bad // the step is repeated
		return 0, s.fail(err)
	}
	s.applied(step, loss)
	s.p.at.Store(int64(s.jobStep()))
	stop := all[wordStop] != 0
	s.scheduleValidation()
	// The step is applied. If a rank is lost from here on, the next generation completes what follows.
	err = cmp.Or(s.stepper.publish(), s.st.updateAverage(), s.st.host.Interrupted())
	if err == nil && !stop && s.st.record.pending() {
		err = s.validate()
	} else if err != nil && !s.st.record.pending() { // otherwise the generation that validates reports the step
		s.report(step, loss, skipped)
	}
	if err != nil {
		return 0, s.fail(err)
	}
	s.stepper.timings.Record(steptime.Other)
	err = s.checkpoint(step, all)
	s.limitProcs(true)
	s.stepper.timings.Record(steptime.Save)
	s.report(step, loss, skipped)
	if err != nil {
		return 0, s.fail(err)
	}
	switch {
	case stop:
		s.fail(ErrStopped)
	case all[wordGeneration] > int64(s.gen.ID):
		s.leaving = true
	case all[wordLinks] != 0:
		s.checkLinks()
	}
	return loss, nil
}

// step computes a step without applying it. If the ranks' states differed, it repairs them and computes the step
// again. It returns the control vector of all ranks.
func (s *Session) step(step Step, read Row) (controlVector, error) {
	for range maxRepairs {
		s.comm.At(step.Number + 1)
		all, err := s.stepper.compute(step, read, s.controlVector())
		if err != nil {
			return all, err
		}
		differ := s.verifier.differs(all)
		// A flipped bit may be the cause of a non-finite value.
		if s.verifier == nil || !differ && all.finite() {
			return all, nil
		}
		mended, err := s.repair()
		if err != nil || !mended && !differ {
			return all, err
		}
	}
	return controlVector{}, diverged{disagreement{0, fmt.Errorf("step %d started with diverged state on some rank %d times in a row: "+
		"test the memory of the hosts, and resume from a checkpoint", s.st.step+1, maxRepairs)}}
}

// controlVector returns this rank's flags for the next step, such as stop, checkpoint and resize requests, and its
// state hash. The ranks max-reduce them.
func (s *Session) controlVector() controlVector {
	s.p.doing.Set(steptime.Works)
	mine := controlVector{wordGeneration: int64(s.gen.ID)}
	select {
	case <-s.planned:
		mine[wordGeneration]++
	default:
	}
	if s.p.stopping() {
		mine[wordStop] = 1
	}
	s.markSaving(&mine)
	s.markLinks(&mine)
	s.verifier.mark(&mine, s.st.step)
	return mine
}
