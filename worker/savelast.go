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
	if err := s.saveLast(); err != nil && !errors.As(err, new(unsaved)) {
		s.fail(err)
	}
}

// saveEnd saves the program's final state, if the program has trained. It is collective.
func (s *Session) saveEnd() error {
	switch {
	case s.p.saves.Dir == "" || s.st.step == 0 && s.p.phases.at > 0:
	case s.shares != nil && s.st.incomplete == "":
		if len(s.st.Extra) > 0 {
			s.p.saved.Store(nil) // the program may have changed Extra since its last loop
		}
		return s.saveLast()
	case s.st.Model == nil && s.st.Foreign == nil && s.st.step > 0:
		if err := s.beginSaving(); err != nil {
			return err
		}
		return s.saveLast()
	}
	return nil
}

// saveLast writes a required checkpoint at the end of training. The state does not change meanwhile, so it is
// written without a copy. It is collective.
func (s *Session) saveLast() error {
	e := &s.p.emergency
	e.writing.Store(true)
	defer e.writing.Store(false)
	defer s.showProgress()()
	err := s.writeLast()
	if failed, ok := errors.AsType[unsaved](err); ok {
		deleted, lost := s.broadcastBool(failed.rank, errors.Is(err, fs.ErrNotExist))
		if lost != nil {
			return lost
		}
		if deleted { // the directory may have been deleted during the write
			err = s.writeLast()
		}
	}
	switch {
	case errors.As(err, new(unsaved)):
		path, lost := s.saveFallback()
		if lost != nil {
			return lost
		}
		if s.rank == 0 && e.covered.Load() != int64(s.jobStep()) { // report each step only once
			s.p.notSaved(s.saving.meta, err, false, path)
		}
	case err != nil:
		return err
	case s.rank == 0 && e.fellBack:
		_ = os.RemoveAll(e.fallback) // the checkpoint directory has a newer checkpoint; on error the fallback copy remains
	}
	e.covered.Store(int64(s.jobStep()))
	return err
}

// saveFallback writes the checkpoint that has just failed to the fallback directory. On rank 0 it returns the
// checkpoint's path, or "" if that failed too. It is collective.
func (s *Session) saveFallback() (path string, lost error) {
	e := &s.p.emergency
	if e.fallback == "" {
		return "", nil
	}
	archive, err := s.p.open(e.fallback)
	if err != nil {
		return "", err
	}
	saver := checkpoint.NewSaver(archive, checkpoint.Retention{Keep: 1, Run: s.st.lineage})
	defer func() { _ = saver.Close(s.ctx) }() // nothing is in progress
	s.p.doing.Set(steptime.Saves)
	all, failed, lost := s.exchange(saver.SaveNow(s.ctx, s.try(), s.saving.shard))
	if lost != nil {
		return "", lost
	}
	if failed < 0 && s.rank == 0 {
		s.p.doing.Set(steptime.Saves)
		if path, err = archive.Publish(s.ctx, s.saving.meta, all, s.p.current(s.gen.ID)); err == nil {
			e.fellBack = true
			_ = saver.Retain(s.ctx, s.try()) // at worst an older copy stays
		}
	}
	_, lost = s.broadcastBool(0, true) // keeps all ranks from exiting before the checkpoint is published
	return path, lost
}

// progressEvery is the interval at which showProgress checks how much of a blocking checkpoint this rank has
// written.
const progressEvery = 10 * time.Second

// showProgress periodically reports to the launcher and the user if this rank has written more of its shard. It
// stops when the returned function is called.
func (s *Session) showProgress() (end func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var ended sync.WaitGroup
	step, first := s.jobStep(), s.p.archive.Written()
	if s.p.stopping() {
		s.p.announceSave(ctx, step)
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
			if now := s.p.archive.Written(); now > before {
				before = now
				s.p.announceSave(ctx, step)
				if s.rank == 0 {
					s.p.job.Say(ctx, fmt.Sprintf("saving step %d: rank 0 has written %d MiB", step, (now-first)>>20))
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
func (s *Session) writeLast() error {
	v, w := &s.saving, s.p.saver
	s.p.doing.Set(steptime.Saves)
	defer s.p.doing.Set(steptime.Works)
	under := v.Open && v.meta.Step == s.jobStep() // a checkpoint of this step is already being written
	began := time.Now()
	if under {
		began = s.p.took
	}
	if v.Open && !under {
		w.Drop() // it would only delay the final checkpoint
	}
	if err := w.Wait(s.ctx); err != nil {
		return err
	}
	if err := s.prepareSave(); err != nil {
		return err
	}
	v.meta = s.meta()
	if !under {
		if done, err := s.broadcastBool(0, s.p.isSaved(v.meta) && !isDeleted(s.p.saved.Load().Path)); done || err != nil {
			s.amend(err)
			return err
		}
	}
	v.Open, v.Owed = false, false
	var sums []checkpoint.Sum
	var err error
	if under {
		sums, err = w.Taken()
	} else {
		s.p.doing.Set(steptime.Saves)
		sums, err = w.SaveNow(s.ctx, s.try(), v.shard)
	}
	all, failed, lost := s.exchange(sums, err)
	if lost != nil {
		return lost
	}
	if failed >= 0 {
		return s.unsaved(failed, err)
	}
	var path string
	if s.rank == 0 {
		s.p.doing.Set(steptime.Saves)
		if path, err = s.p.archive.Publish(s.ctx, v.meta, all, s.p.current(s.gen.ID)); err == nil {
			v.sums = all
			s.p.durable(path, v.meta, began, false)
		}
	}
	fenced, lost := s.broadcastBool(0, errors.Is(err, checkpoint.ErrFenced))
	if fenced {
		return errSuperseded
	}
	if lost != nil {
		return lost
	}
	bad, lost := s.broadcastBool(0, err != nil)
	if lost != nil {
		return lost
	}
	if bad {
		return s.unsaved(0, err)
	}
	if s.rank == 0 && !s.p.emergency.orphaned.Load() { // a job that has taken over may need the older checkpoints
		s.p.doing.Set(steptime.Saves)
		if err := w.Retain(s.ctx, s.try()); err != nil && s.ctx.Err() == nil {
			s.Log("warning: %v", err)
		}
	}
	return nil
}

// isDeleted reports whether the checkpoint that was published at path was in a directory, and no longer exists.
func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist)
}

// amend is called if the last step already has a checkpoint. It updates that checkpoint's manifest to record that
// the program has since finished the step's loop body. If the update fails, a resumed job repeats the rest of the
// body.
func (s *Session) amend(err error) {
	v := &s.saving
	if err == nil && s.rank == 0 && v.sums != nil && s.st.after.stage != protocol.InBody {
		_, _ = s.p.archive.Publish(s.ctx, v.meta, v.sums, s.p.current(s.gen.ID))
	}
}

// broadcastBool broadcasts a boolean from rank. It is collective.
func (s *Session) broadcastBool(rank int, yes bool) (bool, error) {
	said := []int64{0}
	if yes {
		said[0] = 1
	}
	s.p.doing.Set(steptime.Waits)
	err := s.comm.Broadcast(kernels.Of(said), rank)
	return said[0] != 0, err
}

// unsaved broadcasts the error message of the given rank, whose write failed, and returns it as an unsaved error on
// all ranks. own is this rank's error. It is collective.
func (s *Session) unsaved(rank int, own error) error {
	var text string
	if rank == s.rank {
		text = own.Error()
	}
	s.p.doing.Set(steptime.Waits)
	text, err := broadcastText(s.comm, text, rank)
	if err != nil {
		return err
	}
	if rank == s.rank {
		return unsaved{rank, own}
	}
	return unsaved{rank, errors.New(text)}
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
		return s.saveNow()
	case s.st.Model == nil:
		if err := s.beginSaving(); err != nil {
			return err
		}
	}
	return s.saveLast()
}
