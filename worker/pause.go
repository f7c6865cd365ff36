package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
)

// paused is the error that ends a job at the limit of --stop-after or --max-steps. It wraps ErrStopped, so the
// session's later calls fail, and a model that is not fully trained is neither saved nor exported.
type paused struct {
	epochs int             // the value of --stop-after; 0 if the job reached --max-steps
	values *control.Values // the program's custom metrics, on rank 0
	setup  *control.Setup  // set only in a benchmark
}

func (e paused) Error() string {
	if e.kind() == control.KindMaxSteps {
		return "has reached the limit of --max-steps"
	}
	return fmt.Sprintf("has paused after epoch %d", e.epochs)
}

func (e paused) Unwrap() error { return ErrStopped }

func (e paused) kind() control.Kind {
	if e.epochs == 0 {
		return control.KindMaxSteps
	}
	return control.KindPaused
}

// beyond reports whether an epoch, counted from 1, is past --stop-after.
func (s *Session) beyond(epoch int) bool {
	last := s.p.guards.StopAfter
	return last > 0 && s.p.phases.epochs()+epoch > last
}

// atMaxSteps reports whether the job has applied all the steps that --max-steps allows. All ranks
// count the same steps, so they agree without communicating.
func (s *Session) atMaxSteps() bool {
	limit := s.p.guards.MaxSteps
	return limit > 0 && s.jobStep() >= limit
}

// pause saves a checkpoint between two steps because the job has reached --stop-after or --max-steps, and returns
// the error that ends the session. It is collective.
func (s *Session) pause() error {
	var e paused
	if !s.atMaxSteps() {
		e.epochs = s.p.guards.StopAfter
	}
	if s.Benchmark() {
		e.setup = s.setup()
	}
	if err := s.saveAtLimit(); err != nil {
		return err
	}
	if s.rank == 0 {
		e.values = s.finalValues()
	}
	return e
}

// saveAtLimit writes a checkpoint if checkpoints are enabled. It returns only after all ranks have called it,
// because the first rank to exit starts the grace period for all other ranks.
func (s *Session) saveAtLimit() error {
	switch {
	case s.p.saves.Dir == "", s.st.step == 0 && s.atMaxSteps(): // the previous phase has already saved its final state
		s.Waiting(true)
		defer s.Waiting(false)
		return s.comm.Barrier()
	case s.st.Foreign != nil:
		return s.SaveHeld()
	case s.st.Model == nil:
		if err := s.beginSaving(); err != nil {
			return err
		}
	}
	return s.saveLast(s.st.after.epoch)
}
