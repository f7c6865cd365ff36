package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/protocol"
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
	if loss, err = s.trainStep(step, read); err != nil {
		return 0, err
	}
	if err := s.lendWeights(); err != nil {
		return 0, s.fail(err)
	}
	return loss, nil
}

// trainStep is Train for a caller that doesn't use the weights between steps.
func (s *Session) trainStep(step Step, read []Row) (loss float64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	defer s.whole.setWorking(s.whole.setWorking(true))
	if s.at.Place == protocol.InRepeatedStep {
		return s.st.after.loss, nil
	}
	if s.stepper == nil {
		return 0, s.fail(errors.New("Train needs a step from Steps"))
	}
	if step.Number != s.st.step {
		return 0, s.fail(fmt.Errorf("step %d was passed to Train after %d were applied: pass the one that Steps gave", step.Number, s.st.step))
	}
	s.reporter.flush()
	s.st.after.stage = protocol.NextStep
	if s.ctx.Err() != nil { // a single rank has no collective that would fail
		return 0, s.fail(context.Cause(s.ctx))
	}
	row, err := s.stepper.chooseReader(read)
	if row != nil && step.Number == s.st.position.Series.Step {
		row = s.stepper.feed.Guarded(row)
	}
	if err == nil {
		err = s.st.placement.MoveToDevice()
	}
	if err != nil {
		return 0, s.fail(err)
	}
	all, do, err := s.computeStep(step, row)
	if err == nil && s.dataChecked != s.at.Loops {
		s.dataChecked = s.at.Loops
		checker := dataChecker{rankGroup: &s.rankGroup, p: s.p, st: s.st, feed: s.stepper.feed, at: s.at}
		err = checker.check(step, row)
		s.stepper.timings.Record(steptime.Other)
	}
	if err != nil {
		return 0, s.fail(err)
	}
	skipped, bad := !do.Apply, s.st.bad
	if !skipped {
		s.st.bad.row = 0
	} else if err := s.recovery.handleNonFinite(s.stepper.nonFinite(all)); err != nil {
		return 0, s.fail(err)
	}
	if loss, err = s.stepper.apply(skipped); err != nil {
		s.st.bad = bad // the step is repeated
		return 0, s.fail(err)
	}
	s.st.after = lastStepInfo{led: s.rank == 0, epoch: step.Epoch, weight: step.Weight, loss: loss}
	s.at.Resumes = protocol.Overtaken
	s.p.at.Store(int64(s.jobStep()))
	s.scheduleValidation()
	// The step is applied. If a rank is lost from here on, the next generation completes what follows.
	err = cmp.Or(s.stepper.publish(), s.st.updateAverage(), s.st.host.Interrupted())
	if err == nil && do.Next != protocol.Stop && s.st.record.pending() {
		err = s.evaluator.validate()
	} else if err != nil && !s.st.record.pending() { // otherwise the generation that validates reports the step
		s.reporter.queue(s.stepReport(step, loss, skipped), &s.stepper.timings)
	}
	if err != nil {
		return 0, s.fail(err)
	}
	s.stepper.timings.Record(steptime.Other)
	if err := s.concludeStep(do, s.stepReport(step, loss, skipped), &s.stepper.timings); err != nil {
		return 0, err
	}
	s.limitProcs(true)
	return loss, nil
}

// computeStep computes a step without applying it. If the ranks' states differed, it repairs them and computes the step
// again. It returns the control vector of all ranks, and the resulting actions.
func (s *Session) computeStep(step Step, read Row) (all protocol.Vector, do protocol.Actions, err error) {
	for range maxRepairs {
		s.comm.At(step.Number + 1)
		all, err = s.stepper.compute(step, read, s.vote())
		if err != nil {
			return all, do, err
		}
		do = s.decide(all, protocol.Step{Number: step.Number + 1})
		// A flipped bit may be the cause of a non-finite value.
		if s.verifier.state == nil || !do.Repair && do.Apply {
			return all, do, nil
		}
		if err := s.st.placement.MoveToHost(); err != nil {
			return all, do, err
		}
		repaired, err := s.verifier.check()
		if err == nil {
			err = s.st.placement.MoveToDevice()
		}
		if err != nil || !repaired && !do.Repair {
			return all, do, err
		}
	}
	return all, do, diverged{disagreement{0, fmt.Errorf("step %d started with diverged state on some rank %d times in a row: "+
		"test the memory of the hosts, and resume from a checkpoint", s.st.step+1, maxRepairs)}}
}
