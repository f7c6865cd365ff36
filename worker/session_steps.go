package worker

import (
	"errors"
	"fmt"
	"iter"

	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
)

// Steps iterates over the remaining training steps. In a later generation or a resumed job, it starts after the
// last step that was applied. The loop ends early if the session does. The loop body must call Train once per step.
//
// If a rank was lost or the job stopped after a step was applied but before the loop body finished, that step is
// yielded first, with Again set. Train then returns its loss without applying anything, so that the rest of the
// body can run.
//
// A program may have several loops. If a later loop has the same Samples, Batch and Seed as the previous one and
// more Epochs, it continues training until that total number of epochs. Any other later loop trains all of its
// Epochs. Step and epoch numbers keep counting across loops.
func (s *Session) Steps(p Sampler) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		if s.replay != nil {
			return
		}
		s.at.EnterLoop()
		s.skipped = nil
		defer func() { s.at.Place = protocol.BetweenLoops }()
		defer s.whole.exitLoop()
		yield = s.enterLoop(yield)
		if s.err != nil {
			return
		}
		current, err := s.begin(p)
		if err != nil {
			s.fail(err)
			return
		}
		if !current {
			s.at.SkipLoop(p.Epochs)
			s.endLoop()
			return
		}
		defer s.returnToHost()
		if err := s.resumeValidation(); err != nil {
			s.fail(err)
			return
		}
		total := s.shares.Total(s.st.position, s.replicas())
		if step, ok := s.again(total); ok {
			s.at.Place = protocol.InRepeatedStep
			more := yield(step)
			s.at.Place = protocol.InLoop
			if !more {
				return
			}
			s.at.Resumes = protocol.AfterBody
			s.completed()
		}
		for s.err == nil && s.st.step < total && !s.st.record.stoppedEarly() {
			s.reporter.flush()
			before := s.st.step
			if epoch, _, _ := s.shares.Find(s.st.position, before, s.replicas()); s.beyond(epoch+1) || s.atMaxSteps() {
				s.fail(s.pause())
				return
			}
			step, err := s.share(before)
			if err != nil {
				s.fail(err)
				return
			}
			if !yield(step) {
				return
			}
			if s.err == nil && s.st.step == before {
				s.fail(errors.New("the loop over Steps did not call Train"))
			}
			s.completed()
		}
		s.at.FinishLoop(p.Epochs, s.st.step, total)
		s.saveLoop()
		s.reporter.logProfile()
		s.endLoop()
	}
}

// Fit trains all remaining steps on the sampler's Data.
func (s *Session) Fit(p Sampler) error {
	for step := range s.Steps(p) {
		if _, err := s.trainStep(step, nil); err != nil {
			return err
		}
	}
	return s.err
}

// begin prepares a loop over Steps with sampler p. It reports false if the loop must be skipped, because the
// training function was restarted and the job has already trained past this loop (see input.Series).
func (s *Session) begin(p Sampler) (current bool, err error) {
	if m := s.p.planning; m != nil {
		m.exit(m.write(p))
	}
	if s.st.Model == nil {
		return false, errors.New("Steps needs a State with a Model")
	}
	if p, err = p.sized(); err != nil {
		return false, err
	}
	if err := p.check(); err != nil || !s.enterSeries(p) {
		return false, err
	}
	p.Epochs += s.st.position.Series.Epoch
	return true, s.prepareLoop(p)
}

// prepareLoop compiles the model for this rank's share of the batch and lays out the buckets.
func (s *Session) prepareLoop(p Sampler) (err error) {
	fresh := s.st.step == s.st.position.Series.Step
	if err := s.preflight.checkRate(s.replicas()); err != nil {
		return err
	}
	s.preflight.checkMatrices()
	replica, replicas := s.Replica()
	if s.p.scale && !p.ScaleBatch {
		p = s.st.scaleBatch(p, replicas)
	}
	if was := s.st.sampled(); was != nil && !sameTrajectory(*was, p) && !fresh {
		return BadInput(fmt.Errorf("step %d was reached with %s, and this run has %s: "+
			"resume with the same, or start without --resume", s.st.step, describe(*was), describe(p)))
	}
	earlier := s.stepper // from an earlier loop over Steps
	s.stepper = nil
	if err := earlier.free(); err != nil {
		return err
	}
	s.at.BeginTraining()
	s.st.batches, s.st.batchesOf, s.st.world = &p, s.at.Series, replicas
	s.st.worlds = passed(s.st.worlds, stepRange{s.gen.ID, s.size, s.st.step})
	s.st.position = p.sampling().Resized(s.st.position, s.st.step, replicas, s.st.rampSteps())
	s.shares = input.NewShares(p.sampling(), s.st.position, s.st.shares)
	s.st.shares = s.shares
	s.moveOn(s.shares.Total(s.st.position, replicas))
	if _, again := s.again(s.shares.Total(s.st.position, replicas)); again {
		s.repeated = s.shares.Previous(s.st.step, s.st.after.weight, replica, replicas)
	}
	if s.st.incomplete != "" {
		return s.recovery.rollBackIncomplete(s.shares.Total(s.st.position, replicas))
	}
	s.st.microBatches = s.st.microBatchesFor(p.sampling().Rows(replicas))
	rows := (p.sampling().Rows(replicas) + s.st.microBatches - 1) / s.st.microBatches
	if s.st.Model.Rows() != rows {
		if err := s.compiler.checkSteps(p); err != nil {
			return err
		}
		if err := s.compiler.compile(rows); err != nil {
			return err
		}
	}
	s.compiler.describeChunks()
	if m, ok := s.st.Model.(Profiler); ok && s.p.profile {
		m.Profile()
	}
	if err := s.placeState(); err != nil {
		return err
	}
	if err := s.saving.begin(); err != nil {
		return err
	}
	if m, ok := s.st.Model.(Noticer); ok && m.Notice() != "" && !s.st.noticed {
		s.st.noticed = true
		s.Log("note: %s", m.Notice())
	}
	if m := newModelReplica(s.st, s.p.guards.VerifyEvery, s.size); m != nil {
		s.verifier.state = m
	}
	s.st.peerAccess = s.net.mayUsePeerAccess()
	if s.stepper, err = s.newStepper(); err != nil {
		return err
	}
	if fresh && p.Data != nil {
		if err := s.stepper.feed.Match(p.Data); err != nil {
			return err
		}
	}
	if r := s.st.record; s.st.step == 0 && r != nil {
		if err := s.stepper.feed.Match(r.Data); err != nil {
			return fmt.Errorf("worker.Validation: %w", err)
		}
	}
	if err := s.evaluator.chooseTarget(s.stepper.feed); err != nil {
		return err
	}
	var ahead *input.Prefetch
	if p.Data != nil {
		ahead = input.NewPrefetch(s.ctx, input.Source{Data: p.Data, Readers: p.Readers}, s.shares, replica, replicas, s.st.step, s.stepper.feed)
	}
	// With shared memory the cores do the all-reduce, and they are all busy during the backward pass.
	s.stepper.overlap(s.st.placement != nil || s.size < s.p.cores || len(sharing(s.net.mesh, s.rank)) < s.size, ahead)
	s.logRoute()
	s.limitProcs(true)
	return s.p.buckets.Trim()
}

// returnToHost copies the trained state back to host memory after a loop over Steps.
func (s *Session) returnToHost() {
	s.limitProcs(false)
	if err := s.st.placement.MoveToHost(); err != nil {
		s.fail(err)
	}
}

// sameTrajectory reports whether a and b select the same samples for each step.
func sameTrajectory(a, b Sampler) bool {
	return a.Samples == b.Samples && a.Batch == b.Batch && a.Seed == b.Seed && a.ScaleBatch == b.ScaleBatch
}

// describe formats the fields that sameTrajectory compares.
func describe(p Sampler) string {
	batch := fmt.Sprintf("batch %d", p.Batch)
	if p.ScaleBatch {
		batch += " for each rank,"
	}
	return fmt.Sprintf("%s of %d samples, seed %d", batch, p.Samples, p.Seed)
}
