package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// saveLoop saves the state as soon as a loop over Steps has ended, in case the code after the loop fails. If the
// checkpoint cannot be written, the program continues, because it may save its model elsewhere. saveEnd then tries
// again. It is collective.
func (s *Session) saveLoop() {
	if s.err != nil || s.p.saves.Dir == "" || s.at.Past || s.st.step == 0 || s.st.incomplete != "" {
		return
	}
	if err := s.saving.saveLast(); err != nil && !errors.As(err, new(unsaved)) {
		s.fail(err)
	}
}

// saveEnd saves the program's final state, if the program has trained. looped is true if it had a loop over Steps.
// It is collective.
func (c *checkpointer) saveEnd(looped bool) error {
	switch {
	case c.p.saves.Dir == "" || c.st.step == 0 && c.p.phases.at > 0:
	case looped && c.st.incomplete == "":
		if len(c.st.Extra) > 0 {
			c.p.saved.Store(nil) // the program may have changed Extra since its last loop
		}
		return c.saveLast()
	case c.st.Model == nil && c.st.Foreign == nil && c.st.step > 0:
		if err := c.begin(); err != nil {
			return err
		}
		return c.saveLast()
	}
	return nil
}

// saveLast writes a required checkpoint at the end of training. The state does not change meanwhile, so it is
// written without a copy. It is collective.
func (c *checkpointer) saveLast() error {
	e := &c.p.emergency
	e.writing.Store(true)
	defer e.writing.Store(false)
	defer c.showProgress()()
	err := c.writeLast()
	if failed, ok := errors.AsType[unsaved](err); ok {
		deleted, lost := c.broadcastBool(failed.rank, errors.Is(err, fs.ErrNotExist))
		if lost != nil {
			return lost
		}
		if deleted { // the directory may have been deleted during the write
			err = c.writeLast()
		}
	}
	switch {
	case errors.As(err, new(unsaved)):
		path, lost := c.saveFallback()
		if lost != nil {
			return lost
		}
		if c.rank == 0 && e.covered.Load() != int64(c.p.jobStep(c.st)) { // report each step only once
			c.p.notSaved(c.meta, err, false, path)
		}
	case err != nil:
		return err
	case c.rank == 0 && e.fellBack:
		_ = os.RemoveAll(e.fallback) // the checkpoint directory has a newer checkpoint; on error the fallback copy remains
	}
	e.covered.Store(int64(c.p.jobStep(c.st)))
	return err
}

// saveFallback writes the checkpoint that has just failed to the fallback directory. On rank 0 it returns the
// checkpoint's path, or "" if that failed too. It is collective.
func (c *checkpointer) saveFallback() (path string, lost error) {
	e := &c.p.emergency
	if e.fallback == "" {
		return "", nil
	}
	archive, err := c.p.open(e.fallback)
	if err != nil {
		return "", err
	}
	saver := checkpoint.NewSaver(archive, checkpoint.Retention{Keep: 1, Run: c.st.lineage})
	defer func() { _ = saver.Close(c.ctx) }() // nothing is in progress
	c.doing.Set(steptime.Saves)
	all, failed, lost := c.exchangeSums(saver.SaveNow(c.ctx, c.attempt(), c.shard))
	if lost != nil {
		return "", lost
	}
	if failed < 0 && c.rank == 0 {
		c.doing.Set(steptime.Saves)
		if path, err = archive.Publish(c.ctx, c.meta, all, c.p.current(c.gen.ID)); err == nil {
			e.fellBack = true
			_ = saver.Retain(c.ctx, c.attempt()) // at worst an older copy stays
		}
	}
	_, lost = c.broadcastBool(0, true) // keeps all ranks from exiting before the checkpoint is published
	return path, lost
}

// progressEvery is the interval at which showProgress checks how much of a blocking checkpoint this rank has
// written.
const progressEvery = 10 * time.Second

// showProgress periodically reports to the launcher and the user if this rank has written more of its shard. It
// stops when the returned function is called.
func (c *checkpointer) showProgress() (end func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var ended sync.WaitGroup
	step, first := c.p.jobStep(c.st), c.p.archive.Written()
	if c.p.stopping() {
		c.p.announceSave(ctx, step)
	}
	ended.Go(func() {
		look := time.NewTicker(progressEvery)
		defer look.Stop()
		for before := first; ; {
			select {
			case <-look.C:
			case <-ctx.Done():
				return
			}
			if now := c.p.archive.Written(); now > before {
				before = now
				c.p.announceSave(ctx, step)
				if c.rank == 0 {
					c.p.job.Say(ctx, fmt.Sprintf("saving step %d: rank 0 has written %d MiB", step, (now-first)>>20))
				}
			}
		}
	})
	return func() {
		cancel()
		ended.Wait()
	}
}

// writeLast writes and publishes the checkpoint for saveLast, which handles the reporting and the fallback.
func (c *checkpointer) writeLast() error {
	w := c.p.saver
	c.doing.Set(steptime.Saves)
	defer c.doing.Set(steptime.Works)
	under := c.Open && c.meta.Step == c.p.jobStep(c.st) // a checkpoint of this step is already being written
	began := time.Now()
	if under {
		began = c.p.took
	}
	if c.Open && !under {
		w.Drop() // it would only delay the final checkpoint
	}
	if err := w.Wait(c.ctx); err != nil {
		return err
	}
	if err := c.prepareSave(); err != nil {
		return err
	}
	c.meta = c.newMeta()
	changed, err := c.changedSinceCopy()
	if err != nil {
		return err
	}
	if !under && !changed {
		if done, err := c.broadcastBool(0, c.p.isSaved(c.meta) && !isDeleted(c.p.saved.Load().Path)); done || err != nil {
			c.amend(err)
			return err
		}
	}
	c.Open, c.Owed = false, false
	var sums []checkpoint.Sum
	if under && !changed {
		sums, err = w.Taken()
	} else {
		c.doing.Set(steptime.Saves)
		sums, err = w.SaveNow(c.ctx, c.attempt(), c.shard)
	}
	all, failed, lost := c.exchangeSums(sums, err)
	if lost != nil {
		return lost
	}
	if failed >= 0 {
		return c.shareWriteError(failed, err)
	}
	var path string
	if c.rank == 0 {
		c.doing.Set(steptime.Saves)
		if path, err = c.p.archive.Publish(c.ctx, c.meta, all, c.p.current(c.gen.ID)); err == nil {
			c.sums = all
			c.p.durable(path, c.meta, began, false)
		}
	}
	fenced, lost := c.broadcastBool(0, errors.Is(err, checkpoint.ErrFenced))
	if fenced {
		return errSuperseded
	}
	if lost != nil {
		return lost
	}
	bad, lost := c.broadcastBool(0, err != nil)
	if lost != nil {
		return lost
	}
	if bad {
		return c.shareWriteError(0, err)
	}
	c.copied = 0
	if c.rank == 0 && !c.p.emergency.orphaned.Load() { // a job that has taken over may need the older checkpoints
		c.doing.Set(steptime.Saves)
		if err := w.Retain(c.ctx, c.attempt()); err != nil && c.ctx.Err() == nil {
			c.log("warning: %v", err)
		}
	}
	return nil
}

// changedSinceCopy reports whether the last step has a background checkpoint that lacks the changes of the step's loop
// body, such as clipped weights. It is collective.
func (c *checkpointer) changedSinceCopy() (bool, error) {
	if c.copied == 0 || c.copied != c.meta.Step || c.st.Foreign != nil {
		return false, nil
	}
	changed := []int64{0}
	if !c.p.saver.Matches(c.shard) {
		changed[0] = 1
	}
	c.doing.Set(steptime.Waits)
	err := c.comm.AllReduce(kernels.Of(changed), kernels.Max)
	return changed[0] != 0, err
}

// isDeleted reports whether the checkpoint that was published at path was in a directory, and no longer exists.
func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist)
}

// amend is called if the last step already has a checkpoint. It updates that checkpoint's manifest to record that
// the program has since finished the step's loop body. If the update fails, a resumed job repeats the rest of the
// body.
func (c *checkpointer) amend(err error) {
	if err == nil && c.rank == 0 && c.sums != nil && c.st.after.stage != protocol.InBody {
		_, _ = c.p.archive.Publish(c.ctx, c.meta, c.sums, c.p.current(c.gen.ID))
	}
}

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
		e.setup = s.net.describeSetup()
	}
	if err := s.saving.saveAtLimit(s.atMaxSteps()); err != nil {
		return err
	}
	if s.rank == 0 {
		e.values = s.finalValues()
	}
	return e
}

// saveAtLimit writes a checkpoint if checkpoints are enabled. It returns only after all ranks have called it,
// because the first rank to exit starts the grace period for all other ranks.
func (c *checkpointer) saveAtLimit(maxSteps bool) error {
	switch {
	case c.p.saves.Dir == "", c.st.step == 0 && maxSteps: // the previous phase has already saved its final state
		c.waiting(true)
		defer c.waiting(false)
		return c.comm.Barrier()
	case c.st.Foreign != nil:
		return c.saveNow()
	case c.st.Model == nil:
		if err := c.begin(); err != nil {
			return err
		}
	}
	return c.saveLast()
}
