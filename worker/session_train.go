package worker

import (
	"context"
	"errors"
	"fmt"
)

// Train does one step: it reads this rank's share, by read or, where that is left out, from
// the sampler's Data, ahead of the step; it runs the model forward and backward,
// averages the gradients over all ranks while the backward pass is still running, and
// applies them. It returns the mean loss over the global batch: over the targets that count
// if the loss ignores some, and 0 if it ignores all. Train is collective: a step
// is applied on all ranks or, where a rank was lost, done again in the next generation. With
// gorun's --on-nan skip, a step that is not finite counts and changes nothing; then the loss
// may be NaN.
func (s *Session) Train(step Step, read ...Row) (loss float64, err error) {
	s.inTrain = true
	loss, err = s.train(step, read)
	s.inTrain = false
	return loss, err
}

func (s *Session) train(step Step, read []Row) (loss float64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	defer s.working(s.working(true))
	if s.stepper == nil {
		return 0, s.fail(errors.New("Train needs a step from Steps"))
	}
	if s.repeats {
		return s.st.after.loss, nil
	}
	if step.Number != s.st.step {
		return 0, s.fail(fmt.Errorf("step %d was passed to Train after %d were applied: pass the one that Steps gave", step.Number, s.st.step))
	}
	s.release()
	s.st.after.stage = nextStep
	if s.ctx.Err() != nil { // a rank alone has no peers to hear it from
		return 0, s.fail(context.Cause(s.ctx))
	}
	row, err := s.row(read)
	if row != nil && step.Number == s.st.position.Series.Step {
		row = s.stepper.feed.guarded(row)
	}
	if err == nil {
		err = s.st.placement.leave()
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
	skipped := all[wordNonFinite] != 0
	if skipped {
		if err := s.endure(s.stepper.nonFinite(all)); err != nil {
			return 0, s.fail(err)
		}
		if err := s.st.host.skip(s.st); err != nil {
			return 0, s.fail(err)
		}
		loss = s.stepper.skip(step.Weight)
	} else {
		if loss, err = s.stepper.apply(step.Weight); err != nil {
			return 0, s.fail(err)
		}
		s.st.bad.row = 0
	}
	s.applied(step, loss)
	s.p.at.Store(int64(s.jobStep()))
	stop := all[wordStop] != 0
	s.scheduleValidation()
	if err = s.st.follow(); err == nil && !stop && s.st.record.pending() {
		err = s.validate()
	}
	if err != nil {
		if s.st.host.broken() != nil && !s.st.record.pending() {
			s.report(step, loss, skipped)
		}
		return 0, s.fail(err) // the generation that completes the validation reports the step
	}
	s.stepper.bill.charge(&s.stepper.bill.other)
	err = s.checkpoint(step, all)
	s.confine(true)
	s.stepper.bill.charge(&s.stepper.bill.save)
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

// step computes a step without applying it, anew where it turns out that the ranks did not
// begin it with the same state. It returns the world's control word.
func (s *Session) step(step Step, read Row) (word, error) {
	for range mostMends {
		s.comm.At(step.Number + 1)
		all, err := s.stepper.reduce(step, read, s.word())
		if err != nil {
			return all, err
		}
		differ := s.verifier.differs(all)
		// A bit that has flipped can be why a value is not finite.
		if s.verifier == nil || !differ && all[wordNonFinite] == 0 {
			return all, nil
		}
		mended, err := s.mend()
		if err != nil || !mended && !differ {
			return all, err
		}
	}
	return word{}, diverged{disagreement{0, fmt.Errorf("step %d was begun with other bits on some rank %d times in a row: test the memory of the hosts, and resume from a checkpoint", s.st.step+1, mostMends)}}
}

// word is this rank's control word for the step to come.
func (s *Session) word() word {
	s.p.doing.set(works)
	mine := word{wordGeneration: int64(s.gen.ID)}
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
