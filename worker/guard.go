package worker

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Bounds on what is tried about values that are not finite.
const (
	mostSkips   = 10 // steps in a row that are left out
	mostReturns = 3  // to a checkpoint
)

// badSteps is what became of steps that were not finite. It travels with the state, so that
// ranks that have just begun count like the others.
type badSteps struct {
	row     int // of steps left out, up to the last one
	skipped int // steps left out
	returns int // to a checkpoint
	bad     int // the step that the last return was for
}

// restartError ends a session that all ranks leave after the same operation, for the generation in
// which they start over.
type restartError struct{ why string }

func (e restartError) Error() string { return e.why }
func (e restartError) Unwrap() error { return errSuperseded }

// checkGuards refuses what this process can't do.
func (p *process) checkGuards() error {
	if p.guards.OnNaN == control.OnNaNRestore && p.saves.Dir == "" {
		return BadInput(errors.New("GORUN_ON_NAN=restore: there are no checkpoints to go back to: start the program with gorun --checkpoint DIR --on-nan restore"))
	}
	return nil
}

// common is what guards ranks must have in common, as a line of a layout.
func (p *process) common() string {
	return fmt.Sprintf("on NaN %s, state verified every %d steps\n", p.guards.OnNaN, p.guards.VerifyEvery)
}

// endure does about a step that is not finite what was asked for. Without an error, the step
// is to be left out. All ranks decide alike.
func (s *Session) endure(e *NonFiniteError) error {
	switch k := &s.st.bad; s.p.guards.OnNaN {
	case control.OnNaNSkip:
		if k.row == mostSkips {
			e.Tried = fmt.Sprintf("the %d steps before it were skipped for the like", mostSkips)
			return e
		}
		k.row++
		k.skipped++
		if k.skipped <= mostSkips || k.skipped%100 == 0 { // a line each, but not for ever
			s.Log("step %d is skipped on all ranks: %s on rank %d is not finite (%d skipped so far)", e.Step, e.What, e.Rank, k.skipped)
		}
		return nil
	case control.OnNaNRestore:
		return s.goBack(e)
	}
	return e
}

// goBack has all ranks leave the session, to begin the next one from the newest checkpoint.
func (s *Session) goBack(e *NonFiniteError) error {
	k := &s.st.bad
	switch {
	case k.bad == e.Step:
		e.Tried = "it is so again after going back to a checkpoint"
		return e
	case k.returns == mostReturns:
		e.Tried = fmt.Sprintf("it is the first since going back to a checkpoint for the %d. time, which is the last", mostReturns)
		return e
	}
	k.returns++
	k.bad = e.Step
	// What all ranks have written may be published yet.
	if err := s.settleNow(); err != nil {
		return err
	}
	const none, unusable = -1, -2
	to := []int64{math.MinInt64}
	if s.rank == 0 {
		s.p.doing.set(saves)
		step, err := s.newestSaved()
		to[0] = int64(step)
		switch {
		case errors.Is(err, checkpoint.ErrNone):
			to[0] = none
		case err != nil:
			to[0] = unusable
			s.Log("warning: %v", err)
		}
	}
	// Whatever becomes of the others: this rank's state is not to be gone on from. None of
	// them leaves before all have come as far.
	s.st.ready = false
	s.p.doing.set(waits)
	err := s.comm.AllReduce(kernels.Of(to), kernels.Max)
	s.p.doing.set(works)
	switch {
	case err != nil:
		return err
	case to[0] == none:
		e.Tried = "there is no checkpoint to go back to (--checkpoint-every makes them)"
		return e
	case to[0] < none:
		e.Tried = "no checkpoint can be gone back to (a warning says why)"
		return e
	}
	return restartError{fmt.Sprintf("%s on rank %d is not finite at step %d: all ranks go back to the checkpoint of step %d (%d of %d times)", e.What, e.Rank, e.Step, to[0], k.returns, mostReturns)}
}

// newestSaved is the step of the newest checkpoint that verifies, among them what is still
// being published.
func (s *Session) newestSaved() (step int, err error) {
	if err := s.p.saver.Wait(s.ctx); err != nil {
		return 0, err
	}
	found, err := s.p.archive.Stream(s.ctx, cmp.Or(s.p.archive.Lineage(), s.st.lineage), func(checkpoint.Piece) error { return nil })
	if err == nil && found.Meta.Step > s.jobStep() {
		err = fmt.Errorf("%s is newer than what this run has come to, %d steps: give each run a folder of its own", found.Path, s.jobStep())
	}
	return found.Meta.Step, err
}
