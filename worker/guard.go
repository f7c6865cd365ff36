package worker

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Limits on attempts to recover from non-finite values.
const (
	maxSkips     = 10 // consecutive skipped steps
	maxRollbacks = 3  // rollbacks to a checkpoint
)

// badSteps counts the steps with a non-finite loss or gradient that were skipped or caused a rollback. It is sent
// with the state, so that new ranks have the same counts.
type badSteps struct {
	row     int // consecutive skipped steps, up to the latest
	skipped int // total skipped steps
	returns int // rollbacks to a checkpoint
	bad     int // the step that caused the last rollback
}

// A restartError makes all ranks end their session at the same point and start a new one, in a new generation. The
// processes keep running.
type restartError struct{ why string }

func (e restartError) Error() string { return e.why }
func (e restartError) Unwrap() error { return errSuperseded }

// checkGuards rejects --on-nan restore if checkpoints are disabled.
func (p *process) checkGuards() error {
	if p.guards.OnNaN == control.OnNaNRestore && p.saves.Dir == "" {
		return BadInput(errors.New("GORUN_ON_NAN=restore: there are no checkpoints to restore: start the program with gorun --checkpoint DIR --on-nan restore"))
	}
	return nil
}

// guardLayout returns the --on-nan and --verify-every settings as a line of text. It is appended to State.layout,
// the description of the state that must be identical on all ranks.
func (p *process) guardLayout() string {
	return fmt.Sprintf("on NaN %s, state verified every %d steps\n", p.guards.OnNaN, p.guards.VerifyEvery)
}

// handleNonFinite applies the --on-nan policy to a non-finite step. A nil result means that the step is skipped.
// All ranks make the same decision.
func (r *recovery) handleNonFinite(e *NonFiniteError) error {
	switch k := &r.st.bad; r.p.guards.OnNaN {
	case control.OnNaNSkip:
		if k.row == maxSkips {
			e.Tried = fmt.Sprintf("the previous %d steps were skipped for the same reason", maxSkips)
			return e
		}
		k.row++
		k.skipped++
		if k.skipped <= maxSkips || k.skipped%100 == 0 { // limit the log volume
			r.log("step %d is skipped on all ranks: %s on rank %d is not finite (%d skipped so far)", e.Step, e.What, e.Rank, k.skipped)
		}
		return nil
	case control.OnNaNRestore:
		return r.restoreCheckpoint(e)
	}
	return e
}

// restoreCheckpoint ends the session on all ranks, so that the next one starts from the latest checkpoint.
func (r *recovery) restoreCheckpoint(e *NonFiniteError) error {
	k := &r.st.bad
	switch {
	case k.bad == e.Step:
		e.Tried = "it happened again after restoring a checkpoint"
		return e
	case k.returns == maxRollbacks:
		e.Tried = fmt.Sprintf("a checkpoint was already restored %d times, which is the limit", maxRollbacks)
		return e
	}
	k.returns++
	k.bad = e.Step
	to, err := r.dropState()
	switch {
	case err != nil:
		return err
	case to == noCheckpoint:
		e.Tried = "there is no checkpoint to restore (use --checkpoint-every)"
		return e
	case to == unusableCheckpoint:
		e.Tried = "no checkpoint can be restored (see the warning)"
		return e
	}
	return restartError{fmt.Sprintf("%s on rank %d is not finite at step %d: all ranks roll back to the checkpoint of step %d (%d of %d times)",
		e.What, e.Rank, e.Step, to, k.returns, maxRollbacks)}
}

// Results of dropState that are not steps.
const noCheckpoint, unusableCheckpoint = -1, -2

// dropState marks this rank's state as invalid, and returns the step of the checkpoint that the next generation
// will start from. It is collective.
func (r *recovery) dropState() (int64, error) {
	// A checkpoint that all ranks have written can still be published.
	if err := r.saving.publishNow(); err != nil {
		return 0, err
	}
	to := []int64{math.MinInt64}
	if r.rank == 0 {
		r.doing.Set(steptime.Saves)
		step, err := r.saving.newestSaved()
		to[0] = int64(step)
		switch {
		case errors.Is(err, checkpoint.ErrNone):
			to[0] = noCheckpoint
		case err != nil:
			to[0] = unusableCheckpoint
			r.log("warning: %v", err)
		}
	}
	// This rank's state must not be used again, even if other ranks fail. No rank leaves the all-reduce before all
	// ranks have reached this point.
	r.st.ready = false
	r.doing.Set(steptime.Waits)
	err := r.comm.AllReduce(kernels.Of(to), kernels.Max)
	r.doing.Set(steptime.Works)
	return to[0], err
}

// newestSaved returns the step of the latest valid checkpoint, including one that is still being published.
func (c *checkpointer) newestSaved() (step int, err error) {
	if err := c.p.saver.Wait(c.ctx); err != nil {
		return 0, err
	}
	found, err := c.p.archive.Stream(c.ctx, cmp.Or(c.p.archive.Lineage(), c.st.lineage), func(checkpoint.Piece) error { return nil })
	if err == nil && found.Meta.Step > c.p.jobStep(c.st) {
		err = fmt.Errorf("%s is ahead of this run, which is at step %d: use a separate directory for each run", found.Path, c.p.jobStep(c.st))
	}
	return found.Meta.Step, err
}
