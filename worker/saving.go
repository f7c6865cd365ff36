package worker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/probe"
)

// fenceWithin limits how long a rank waits for the job to report its current generation number, which it checks
// before publishing a checkpoint.
const fenceWithin = 10 * time.Second

// settleWithin limits how long an evaluation waits for a checkpoint that is being written.
const settleWithin = 10 * time.Second

// staleAfter limits the age of the answer when a rank asks the job which generation is current. An older answer
// cannot be trusted, because this process may have been suspended and replaced in the meantime.
const staleAfter = time.Second

// A checkpointer writes and publishes the checkpoints of one generation.
type checkpointer struct {
	*rankGroup
	p       *process
	st      *State
	links   topology.Links
	catalog *shardstore.Catalog // of a sharded state; built on first use

	protocol.Checkpoints
	shard  *checkpoint.Shard
	meta   checkpoint.Meta
	sums   []checkpoint.Sum // on rank 0: checksums of the latest checkpoint it began to publish
	tried  int              // the step of the last checkpoint that publishSoon waited for; it waits only once per checkpoint
	copied int              // the step of the last background checkpoint; 0 if writeLast has published one since
	taken  int              // number of background checkpoints
	held   time.Duration    // total time for which they delayed steps
}

// openArchive opens the checkpoint location, once.
func (p *process) openArchive() (err error) {
	if p.archive != nil {
		return nil
	}
	p.archive, err = p.open(p.saves.Dir)
	return err
}

// openBeside opens a subdirectory of the checkpoint location.
func (p *process) openBeside(name string) (*checkpoint.Archive, error) {
	return p.open(strings.TrimRight(p.saves.Dir, "/") + "/" + path.Base(name))
}

func (p *process) open(address string) (*checkpoint.Archive, error) {
	lookup := p.lookup
	if lookup == nil {
		lookup = func(string) (string, bool) { return "", false }
	}
	archive, err := checkpoint.Open(address, lookup)
	return archive, BadInput(err)
}

// newest reads the checkpoint to continue from: the latest that this job wrote or, with --resume, the latest of the
// resumed run. first is true in the job's first generation.
func (p *process) newest(ctx context.Context, first bool, read latest) (checkpoint.Found, error) {
	if !p.saves.Resume || !first {
		found, err := read(ctx, checkpoint.WrittenBy(p.mark))
		if !p.saves.Resume || !errors.Is(err, checkpoint.ErrNone) {
			return found, err
		}
	}
	run, err := p.runToResume(ctx)
	if err != nil {
		return checkpoint.Found{}, err
	}
	return read(ctx, run)
}

// latest is a function that reads the newest checkpoint of a run, as Archive.Latest does.
type latest func(ctx context.Context, run string) (checkpoint.Found, error)

// shared returns the given run name if the checkpoint location also holds checkpoints of other training runs, and
// "" otherwise.
func (p *process) shared(run string) string {
	ctx, cancel := context.WithTimeout(context.Background(), fenceWithin)
	defer cancel()
	if !p.archive.Shared(ctx, run) {
		return ""
	}
	return run
}

// current returns a function that fails with checkpoint.ErrFenced if generation gen has been replaced and may no
// longer publish checkpoints.
func (p *process) current(gen uint64) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		within := fenceWithin + p.patience // the launcher may be silent
		ctx, cancel := awake.WithTimeoutCause(ctx, within, fmt.Errorf("the job did not report its generation within %v", within))
		defer cancel()
		var now rendezvous.Generation
		var err error
		for fresh := false; !fresh && err == nil; {
			asked := time.Now()
			if j, ok := p.job.(interface {
				Current(ctx context.Context) (rendezvous.Generation, error)
			}); ok {
				now, err = j.Current(ctx)
			} else {
				now, err = p.job.Watch(ctx, gen-1)
			}
			fresh = time.Since(asked) < staleAfter
		}
		switch {
		case errors.Is(err, control.ErrLost): // the ranks save again, as orphans
			return fmt.Errorf("%w: %w", err, checkpoint.ErrFenced)
		case err != nil:
			return err
		case now.ID == gen, now.ID == gen+1 && (now.Planned || now.Done):
			return nil
		}
		return fmt.Errorf("generation %d of ranks in %d: %w", now.ID, gen, checkpoint.ErrFenced)
	}
}

// begin opens the checkpoint location, and determines the data that this rank writes to checkpoints. It does
// nothing if checkpoints are disabled.
func (c *checkpointer) begin() (err error) {
	saves := c.p.saves
	if saves.Dir == "" {
		return nil
	}
	if err := c.p.openArchive(); err != nil {
		return err
	}
	if c.p.saver == nil {
		c.p.saver = checkpoint.NewSaver(c.p.archive, checkpoint.Retention{Keep: max(saves.Keep, 1), For: saves.KeepFor, Run: c.st.lineage})
	}
	if !c.st.sharded() {
		c.shard, err = checkpoint.Cut(c.st.tensors(), checkpoint.Own{}, c.rank, c.size)
		return err
	}
	if c.catalog == nil {
		if c.catalog, err = c.newCatalog(); err != nil {
			return err
		}
	}
	c.shard, err = c.catalog.Checkpoint()
	return err
}

// newCatalog finds out which ranks hold which parts of a sharded state's tensors. It is collective.
func (c *checkpointer) newCatalog() (*shardstore.Catalog, error) {
	parts, err := c.st.store.Parts()
	if err != nil && c.p.saves.Dir != "" {
		return nil, err
	}
	for _, t := range stored(c.st.common()) {
		parts = append(parts, checkpoint.Part{Tensor: t})
	}
	return shardstore.NewCatalog(c.comm, parts, c.st.store.IsWeight, c.doing)
}

// end abandons a checkpoint that can no longer be completed. A replacement is taken after the first step of
// the next generation, because the regular interval may be hours.
func (c *checkpointer) end(err error) {
	w := c.p.saver
	if w == nil {
		return
	}
	broken := lost(err) && !errors.Is(err, errPlanned)
	if c.Open || c.Owed || broken && w.Busy() {
		c.p.save.Store(true)
	}
	if c.Open || broken {
		w.Drop()
	}
}

// vote reports whether this rank requests a checkpoint in the current step, and whether it is still writing
// the previous one. Only rank 0's clock decides when a time-based checkpoint is due.
func (c *checkpointer) vote() (requests, writing bool) {
	c.Publishing = false
	every := c.p.saves.Interval
	requests = c.p.save.Load() || c.rank == 0 && every > 0 && !c.Owed && time.Since(c.p.took) >= every
	return requests, c.p.saver != nil && c.p.saver.Busy()
}

// afterStep starts or publishes a checkpoint after a step, as needed. All ranks make the same decision.
func (c *checkpointer) afterStep(do protocol.Actions) error {
	if do.Save.Requested {
		c.p.save.Store(false)
	}
	switch {
	case c.p.saves.Dir == "":
		return nil
	case do.Next == protocol.Stop:
		return c.saveNow()
	}
	action := c.Advance(do.Save)
	if action == protocol.Overrun && !c.p.told {
		c.p.told = true
		c.log("rank %d is still writing a checkpoint after %d steps: checkpoints are skipped until it finishes",
			do.Save.Writer, c.p.jobStep(c.st)-c.meta.Step)
	}
	if action == protocol.Wait || action == protocol.Overrun {
		return nil
	}
	start := time.Now()
	defer func() { c.held += time.Since(start) }()
	if action == protocol.Publish {
		return c.publishWritten() // rank 0 then counts as busy until it has published
	}
	if err := c.prepareSave(); err != nil {
		return err
	}
	c.Owed, c.Open, c.meta = false, true, c.newMeta()
	c.p.took, c.copied = start, c.meta.Step
	c.taken++
	return c.p.saver.Save(c.attempt(), c.shard)
}

func (c *checkpointer) attempt() checkpoint.Try {
	return checkpoint.Try{Run: c.p.mark, Generation: c.p.gen.Load(), Step: c.meta.Step}
}

// publishWritten makes rank 0 publish the checkpoint that all ranks have finished writing. It is collective.
func (c *checkpointer) publishWritten() error {
	sums, err := c.p.saver.Taken()
	c.Open = false
	all, failed, lost := c.exchangeSums(sums, err)
	switch {
	case lost != nil:
		return lost
	case failed >= 0:
		if failed == c.rank {
			c.p.notSaved(c.meta, err, true, "")
		}
		return c.p.saver.Withdraw()
	case c.rank != 0:
		return nil
	}
	c.sums = all
	return c.p.saver.Publish(c.meta, all, c.p.current(c.gen.ID), c.p.published(c.meta))
}

// publishNow waits for the checkpoint in progress and publishes it. It is collective.
func (c *checkpointer) publishNow() error {
	if !c.Open {
		return nil
	}
	c.doing.Set(steptime.Saves)
	err := c.p.saver.Wait(c.ctx)
	c.doing.Set(steptime.Works)
	if err != nil {
		return err
	}
	return c.publishWritten()
}

// publishSoon waits for the checkpoint being written and publishes it, unless the wait exceeds settleWithin. It is
// called before work that has no steps, such as an evaluation, during which the checkpoint would otherwise stay
// unpublished. It is collective.
func (c *checkpointer) publishSoon() error {
	if !c.Open || c.tried == c.meta.Step {
		return nil
	}
	c.tried = c.meta.Step
	ctx, cancel := context.WithTimeout(c.ctx, settleWithin)
	defer cancel()
	busy := []int64{0}
	c.doing.Set(steptime.Saves)
	if c.p.saver.Wait(ctx) != nil {
		busy[0] = 1
	}
	c.waiting(true)
	defer c.waiting(false)
	if err := c.comm.AllReduce(kernels.Of(busy), kernels.Max); err != nil || busy[0] != 0 {
		return err
	}
	c.Publishing = true
	return c.publishWritten()
}

// exchangeSums all-gathers the checksums of the checkpoint files that the ranks have written. failed is the first rank
// whose write failed, or -1. It is collective.
func (c *checkpointer) exchangeSums(sums []checkpoint.Sum, failure error) (all []checkpoint.Sum, failed int, err error) {
	const words = 1 + 32/8
	files := c.shard.Files()
	own := make([]int64, 1+words*files)
	if failure != nil {
		own[0] = 1
		sums = nil
	}
	for i, sum := range sums {
		w := own[1+words*i:]
		w[0] = sum.Bytes
		for k := range words - 1 {
			w[1+k] = int64(binary.LittleEndian.Uint64(sum.SHA256[8*k:]))
		}
	}
	flat := make([]int64, len(own)*c.size)
	c.doing.Set(steptime.Waits)
	err = c.comm.AllGather(kernels.Of(flat), kernels.Of(own))
	c.doing.Set(steptime.Works)
	if err != nil {
		return nil, 0, err
	}
	for rank := range c.size {
		of := flat[rank*len(own):]
		if of[0] != 0 {
			return nil, rank, nil
		}
		for i := range files {
			w := of[1+words*i:]
			sum := checkpoint.Sum{Bytes: w[0]}
			for k := range words - 1 {
				binary.LittleEndian.PutUint64(sum.SHA256[8*k:], uint64(w[1+k]))
			}
			all = append(all, sum)
		}
	}
	return all, -1, nil
}

// notSaved reports a checkpoint that could not be written. copied is its path in the fallback directory, or "".
func (p *process) notSaved(m checkpoint.Meta, err error, background bool, copied string) {
	p.tellOrphaned(fmt.Sprintf("step %d was not saved: %v", m.Step, err))
	if copied != "" {
		p.tellOrphaned("saved " + copied + " instead")
	}
	then := ""
	if background {
		then = "training continues, "
	}
	p.job.Say(context.Background(), fmt.Sprintf("warning: step %d was not saved: %v; %solder checkpoints are intact", m.Step, err, then))
	p.job.Saved(context.Background(), control.Saved{Generation: m.Generation, Step: m.Step, Error: err.Error(), Path: copied, Background: background})
}

// published returns a callback that reports the result of a background checkpoint.
func (p *process) published(m checkpoint.Meta) func(path string, err error) {
	began := p.took
	return func(path string, err error) {
		switch {
		case errors.Is(err, checkpoint.ErrFenced): // the generation has ended
		case err != nil && path == "" && p.isSaved(m):
			p.job.Say(context.Background(), fmt.Sprintf("warning: %v", err))
		case err != nil:
			p.notSaved(m, err, true, "")
		default:
			p.durable(path, m, began, true)
		}
	}
}

// isSaved reports whether this process, as rank 0, has published the checkpoint that m describes.
func (p *process) isSaved(m checkpoint.Meta) bool {
	saved := p.saved.Load()
	return saved != nil && saved.Step == m.Step && saved.Generation == m.Generation
}

// durable reports a published checkpoint to the job.
func (p *process) durable(path string, m checkpoint.Meta, began time.Time, background bool) {
	s := control.Saved{
		Generation: m.Generation, Step: m.Step, Path: path, Run: p.archive.Lineage(),
		Background: background, Seconds: time.Since(began).Round(time.Microsecond).Seconds(),
	}
	p.reportFork(m, s.Run)
	p.saved.Store(&s)
	p.job.Saved(context.Background(), s) // best effort; only a hint in the verdict depends on it
}

func (c *checkpointer) newMeta() checkpoint.Meta {
	m := checkpoint.Meta{
		Job: c.p.name, Run: c.p.mark, Lineage: c.st.lineage, Generation: c.p.gen.Load(), Ranks: c.size,
		Step: c.p.jobStep(c.st), Epoch: c.p.phases.epochs() + c.st.after.epoch, Extra: map[string]string{}, Divided: c.st.sharded(),
	}
	maps.Copy(m.Extra, c.notes())
	noteExperiment(m.Extra, c.p.saves)
	if c.p.emergency.orphaned.Load() {
		m.Extra[manifestnote.Unconfirmed] = c.p.started.UTC().Format(time.RFC3339Nano)
	}
	if _, base := c.st.base(); base != "" {
		m.Extra[baseNote] = base
	}
	if len(c.st.kept) > 0 {
		m.Extra[keptNote] = string(c.st.kept.names())
	}
	m.Model = strconv.FormatUint(digest(c.st.layout()), 16)
	m.Extra["links"] = string(probe.Encode(c.links)) // records the summation order
	c.p.phases.note(m)
	c.st.data.store(m.Extra)
	if c.st.position != (input.Position{}) {
		c.st.position.Store(m)
	}
	if b := c.st.sampled(); b != nil {
		m.Seed = b.Seed
		m.Extra["samples"], m.Extra["batch"] = strconv.Itoa(b.Samples), strconv.Itoa(b.Batch)
		m.Extra["world"] = strconv.Itoa(c.st.world)
		m.Extra["scale_batch"] = strconv.FormatBool(b.ScaleBatch)
	}
	if c.st.Wire == kernels.Float16 {
		c.st.scaling.Store(m)
	}
	if c.st.step > 0 {
		c.st.noteAftermath(m)
	}
	return m
}

// notes returns the result of State.Notes. An emergency checkpoint is saved without the notes if that hook panics.
func (c *checkpointer) notes() map[string]string {
	if c.st.Notes == nil {
		return nil
	}
	if c.gen.Emergency {
		defer func() {
			if value := recover(); value != nil {
				c.log("warning: the checkpoint has no notes, because State.Notes panicked: %v", value)
			}
		}()
	}
	return c.st.Notes()
}
