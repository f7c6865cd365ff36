package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// A loader finds and reads the checkpoint that a job continues from.
type loader struct {
	*rankGroup
	p         *process
	st        *State
	saving    *checkpointer
	reportRun func(checkpoint.Meta) // logs that the job continues the run of another job
}

// load initializes the training state when no rank has any. A resumed job loads the latest valid checkpoint. A job
// that lost all ranks loads its own latest checkpoint. Otherwise the model keeps its initial values.
func (l *loader) load() error {
	return l.loadWith(func(ctx context.Context, run string) (checkpoint.Found, error) { return l.p.archive.Latest(ctx, run) }, l.st.restore)
}

// restore loads the tensors of a checkpoint into a state that is not sharded.
func (st *State) restore(got []checkpoint.Tensor) error {
	if st.Foreign != nil {
		return st.Foreign.Restore(loaded(got))
	}
	want, got := stored(st.all), st.withBoundNodes(got)
	return st.blameOptimizer(checkpoint.Restore(want, got), want, got)
}

// blameOptimizer takes the result of comparing the state's tensors, want, with those of a checkpoint, got. If only
// the optimizer's tensors differ, it returns an error that says so, and otherwise one that names another tensor.
func (st *State) blameOptimizer(err error, want, got []checkpoint.Tensor) error {
	if err == nil {
		return nil
	}
	others := func(all []checkpoint.Tensor) []checkpoint.Tensor {
		return slices.DeleteFunc(slices.Clone(all), func(t checkpoint.Tensor) bool {
			return strings.HasPrefix(t.Name, shardstore.OptimizerPrefix)
		})
	}
	if err := checkpoint.Check(others(want), others(got)); err != nil {
		return err
	}
	return otherOptimizer{st.Optimizer}
}

// otherOptimizer is the error for a checkpoint that fits the model but not its optimizer.
type otherOptimizer struct{ own Optimizer }

func (e otherOptimizer) Error() string {
	return fmt.Sprintf("the checkpoint fits the model, but its optimizer state doesn't fit this %T: resume with the optimizer "+
		"and settings that saved it, or start without --resume", e.own)
}

// Is makes errors.Is(err, checkpoint.ErrMismatch) true.
func (otherOptimizer) Is(target error) bool { return target == checkpoint.ErrMismatch }

// loadSharded loads the checkpoint to continue from, if any, into a sharded training state. It chooses the
// checkpoint as loader.load does. Each rank keeps only its own shards, and rank 0 also loads the step counters.
// It reports whether there was a checkpoint, and is collective.
func (l *loader) loadSharded() (resumed bool, err error) {
	st := l.st
	if l.p.saves.Dir == "" {
		if l.rank == 0 {
			err = l.load() // reads nothing, but begins a later phase
		}
		return false, err
	}
	catalog, err := l.saving.newCatalog()
	if err != nil {
		return false, err
	}
	overwritten := false
	resumed, err = catalog.Load(func(want []checkpoint.Tensor, send func(checkpoint.Piece) error) (found bool, err error) {
		read := func(ctx context.Context, run string) (checkpoint.Found, error) {
			return l.p.archive.Stream(ctx, run, send)
		}
		err = l.loadWith(read, func(got []checkpoint.Tensor) error {
			found = true
			want := st.withoutAbsentNodes(want, got)
			return st.blameOptimizer(checkpoint.Check(want, got), want, got)
		})
		if err == nil && overwritten && !found { // the checkpoint was removed while it was read
			err = errTorn
		}
		return found, err
	}, func() { overwritten = true })
	st.torn = st.torn || overwritten
	if err != nil || resumed {
		st.store.CopyCounters()
		return resumed, err
	}
	st.lineage, err = transfer.Bytes(l.comm, 0, st.lineage)
	return false, err
}

// loadWith initializes the training state like loader.load, but with custom functions to read a checkpoint and to
// load its tensors.
func (l *loader) loadWith(read latest, restore func([]checkpoint.Tensor) error) error {
	c := l.p.saves
	if h := &l.p.phases; h.at > 0 && !h.Saved {
		return l.beginPhase()
	}
	if c.Dir == "" {
		return nil
	}
	if err := l.p.openArchive(); err != nil {
		return err
	}
	l.st.lineage = l.p.mark
	if c.ArrayTask == "" { // other tasks may be writing their first checkpoints, on hosts whose locks are not visible
		l.p.archive.Sweep(l.ctx) // no rank of this job is writing yet, but other jobs may be
	}
	if !c.Resume && l.gen.ID == 1 {
		return nil
	}
	found, err := l.p.newest(l.ctx, l.gen.ID == 1, read)
	for _, why := range found.Skipped {
		l.log("warning: skipped a checkpoint: %v", why)
	}
	if errors.Is(err, checkpoint.ErrNone) && l.p.phases.at == 0 {
		if other, ok := errors.AsType[onlyOtherRuns](err); ok && l.gen.ID == 1 {
			l.log("warning: starting from the beginning, because %v", other)
		} else if l.gen.ID == 1 { // log it, so that the user notices a mistyped directory
			l.log("no checkpoint in %s yet: starting from the beginning", c.Dir)
		}
		return nil
	}
	if err != nil {
		return err
	}
	meta, tensors, path := found.Meta, found.Tensors, found.Path
	if err := l.findPhase(meta); err != nil {
		return err
	}
	meta.Epoch -= l.p.phases.epochs()
	if err := l.st.checkBase(meta); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if l.st.kept, tensors, err = keptIn(meta, tensors); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := restore(tensors); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	l.st.step, l.st.torn = meta.Step-l.p.phases.steps(), false
	if err := l.st.restoreAftermath(meta); err != nil {
		return fmt.Errorf("%s: reading the loop progress: %w", path, err)
	}
	if err := l.st.restoreData(meta.Extra); err != nil {
		return fmt.Errorf("%s: the digests of its data: %w", path, err)
	}
	if meta.Step > 0 && l.st.Model != nil {
		b := Sampler{Seed: meta.Seed}
		b.Samples, _ = strconv.Atoi(meta.Extra["samples"])
		b.Batch, _ = strconv.Atoi(meta.Extra["batch"])
		b.ScaleBatch = meta.Extra["scale_batch"] == "true"
		l.st.batches = &b
		l.st.world, _ = strconv.Atoi(meta.Extra["world"])
		if l.st.position, err = input.StoredPosition(meta, l.st.world); err != nil {
			return fmt.Errorf("%s: reading the position in the epoch: %w", path, err)
		}
		l.st.batchesOf = l.st.position.Series.Number
	}
	if l.st.Wire == kernels.Float16 {
		if l.st.scaling, err = gradsync.StoredScale(meta); err != nil {
			return fmt.Errorf("%s: reading the gradient scale: %w", path, err)
		}
	}
	l.st.lineage = cmp.Or(meta.Lineage, meta.Run)
	among, run := "", l.p.shared(l.st.lineage)
	if run != "" {
		among = ", of run " + run + "; there are others, which gorun checkpoints lists"
	}
	l.log("resumed from %s: %d steps done%s", path, meta.Step, among)
	if l.p.phases.at > 0 || l.st.position.Series.Number > 0 {
		l.log("earlier phases and loops have finished: they are not trained again, even if their settings have changed")
	}
	contested := l.p.archive.Resume(l.ctx, found, l.p.mark)
	if meta.Run != l.p.mark {
		l.reportRun(meta)
		if contested && l.gen.ID == 1 {
			l.log("warning: another job is still running from this checkpoint: both continue, and each keeps its own checkpoints")
		}
	}
	// Best effort: a lost message only drops a hint from the verdict.
	l.p.job.Saved(l.ctx, control.Saved{Generation: l.gen.ID, Step: meta.Step, Path: path, Resumed: true, Run: l.st.lineage})
	return nil
}

// reportFork warns if a checkpoint was published under a different run name than the job's previous checkpoint.
// That happens if another job has continued the same training run.
func (p *process) reportFork(m checkpoint.Meta, run string) {
	if before := cmp.Or(p.forked, m.Lineage, m.Run); run != before {
		p.forked = run
		p.job.Say(context.Background(), fmt.Sprintf("warning: another job has continued run %s too: this job's checkpoints are now run %s", before, run))
	}
}
