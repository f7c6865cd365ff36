package worker

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Foreign is the state of a program that trains with another framework, such as PyTorch. The program takes
// snapshots of its state between steps, and ends each step with Session.EndStep. At the start of a generation, the
// program broadcasts the snapshot of the rank that Session.Source returns.
type Foreign interface {
	// Held returns the number of steps completed at the latest snapshot. ok is false if there is no snapshot.
	Held() (steps int, ok bool)
	// Tensors returns the latest snapshot, for a checkpoint. The memory must stay valid until the Session method
	// that called Tensors returns.
	Tensors() ([]Tensor, error)
	// Restore loads the tensors of the checkpoint that the job resumes from. It is called on the source rank.
	Restore([]Tensor) error
}

// Source returns the rank that had the latest training state when the current generation began, and from which the
// other ranks copy it. The result held is false if no rank had any state. In that case the returned rank starts
// from scratch or from a checkpoint.
func (s *Session) Source() (rank int, held bool) { return s.st.source, s.st.inherited }

// Waiting sets whether this rank is blocked on other ranks in one of the program's own collectives, so that it is
// not mistaken for a stalled rank. It may be called from any goroutine.
func (s *Session) Waiting(on bool) { s.waiting(on) }

// FixRanks sets whether the program depends on the current set of ranks. While fixed is true, the job is not
// resized, and the loss of a rank makes the job fail.
func (s *Session) FixRanks(fixed bool) error {
	if s.p.fixed == fixed || !s.p.elastic {
		return nil
	}
	s.p.fixed = fixed
	self := s.p.self
	self.Fixed = fixed
	if err := s.p.job.Register(s.ctx, self); err != nil {
		return s.fail(fmt.Errorf("registering whether the job's ranks may change: %w", err))
	}
	return nil
}

// FixSize declares that the program depends on the current number of ranks, for example because each rank has loaded
// a shard of the data. From then on the job still replaces lost ranks, but declines to be resized.
func (s *Session) FixSize() error {
	if !s.p.elastic {
		return nil
	}
	self := s.p.self
	self.Fixed, self.FixedSize = s.p.fixed, true
	if err := s.p.job.Register(s.ctx, self); err != nil {
		return s.fail(fmt.Errorf("registering that the job's size is fixed: %w", err))
	}
	return nil
}

// SaveHeld writes rank 0's latest snapshot of a [Foreign] state as a checkpoint, if checkpoints are enabled. If the
// ranks have private state, it writes the newest step of which they hold all parts. It is collective, and returns
// when the checkpoint is durable.
func (s *Session) SaveHeld() error {
	if s.err != nil || s.p.saves.Dir == "" {
		return s.err
	}
	if err := s.saving.saveNow(); err != nil {
		return s.fail(err)
	}
	return nil
}

// saveNow writes a blocking checkpoint of the newest step that can be saved. It is collective.
func (c *checkpointer) saveNow() error {
	if c.st.Foreign == nil {
		return c.saveLast()
	}
	step, _, err := c.assignHeld()
	if errors.As(err, new(unsaved)) && c.rank == 0 {
		c.p.notSaved(c.newMeta(), err, false, "")
	}
	if err == nil && step >= 0 {
		done := c.st.step
		c.st.step = step
		err = c.saveLast()
		c.st.step = done
	}
	if own, _ := c.st.Foreign.Held(); c.p.self.KeepRanks && (err == nil || errors.As(err, new(unsaved))) {
		c.p.emergency.covered.Store(int64(c.p.phases.steps() + own)) // a rank that is ahead must not ask for another attempt
	}
	return err
}

// rollBack resets the step count to that of the program's latest snapshot, if another framework trains the state
// (see Foreign).
func (st *State) rollBack() {
	if st.Foreign != nil {
		st.step, st.ready = st.Foreign.Held()
	}
}

// elidable is a Foreign state that can save the cost of snapshots that nothing will read.
type elidable interface {
	// NeverRestored is called before the first generation if the job will not save, roll back or transfer a snapshot.
	// Ranks may still compare their snapshots.
	NeverRestored()
}

// checkForeign rejects flags that work only with a model that gorun runs itself. It also tells an elidable state if
// the flags leave its snapshots unused.
func (p *process) checkForeign(st *State) error {
	stopsOnNaN := cmp.Or(p.guards.OnNaN, control.OnNaNStop) == control.OnNaNStop
	if state, ok := st.Foreign.(elidable); ok && !p.elastic && p.saves.Dir == "" && p.histograms.Every == 0 && stopsOnNaN {
		state.NeverRestored()
	}
	_, replicated := st.Foreign.(Replicated)
	switch {
	case st.Foreign == nil:
	case st.Model != nil || len(st.Extra) > 0:
		return errors.New("a worker.State with Foreign set must not have a Model or Extra")
	case !replicated && !stopsOnNaN:
		return BadInput(errors.New("--on-nan: this program applies its gradients itself: remove the flag"))
	case p.scale && !p.guards.Benchmark: // a benchmark detects how the batch scales
		return BadInput(errors.New("--scale-batch: this program chooses its batch itself: remove the flag"))
	}
	return nil
}

// checkHeld rejects --checkpoint for a Foreign state (one trained by another framework) that has no snapshot,
// because such a program could neither save nor resume.
func (c *checkpointer) checkHeld() error {
	if c.st.Foreign == nil || c.p.saves.Dir == "" {
		return nil
	}
	if _, ok := c.st.Foreign.Held(); ok {
		return nil
	}
	if _, ok := c.st.Foreign.(Replicated); ok {
		return BadInput(errors.New("--checkpoint: this program neither saves nor resumes, because it has no loop over job.Batches"))
	}
	return BadInput(errors.New("--checkpoint: this program neither saves nor resumes, because it trains outside hvd.elastic.run"))
}

// prepareSave makes the state ready to be written to a checkpoint, for example by downloading it from the GPU. It
// is collective. If another framework trains the state (see Foreign), assignHeld decides which rank writes what.
func (c *checkpointer) prepareSave() error {
	if len(c.st.kept) > 0 { // the sizes may have changed
		return c.begin()
	}
	if c.st.Foreign == nil {
		return c.st.placement.Download()
	}
	_, tensors, err := c.assignHeld()
	if err != nil {
		return err
	}
	bytes := []int64{0}
	for _, t := range tensors {
		bytes[0] += int64(len(t.Data.Bytes))
	}
	if err := c.comm.AllReduce(kernels.Of(bytes), kernels.Max); err != nil {
		return err
	}
	c.shard, err = checkpoint.Cut(nil, checkpoint.Own{Tensors: stored(tensors), Most: bytes[0]}, c.rank, c.size)
	return err
}

// assignHeld returns the step of a Foreign state's next checkpoint, or -1 if there is no snapshot, and the tensors
// that this rank writes. Unless the ranks have private state, rank 0 writes everything, because parts such as batch
// norm statistics may differ between ranks. It is collective.
func (c *checkpointer) assignHeld() (step int, tensors []Tensor, err error) {
	held := []int64{-1}
	if steps, ok := c.st.Foreign.Held(); ok && (c.rank == 0 || c.p.self.KeepRanks) {
		held[0] = int64(steps)
		if tensors, err = c.st.Foreign.Tensors(); err != nil {
			return 0, nil, err
		}
	}
	if state, ok := c.st.Foreign.(private); ok && c.p.self.KeepRanks {
		return c.assignPrivate(held[0], tensors, state)
	}
	err = c.comm.Broadcast(kernels.Of(held), 0)
	return int(held[0]), tensors, err
}

// private is a Foreign state of which each rank owns a part. A rank's snapshot has the replicated tensors, its own
// part, and copies of some other ranks' parts, all of the same step.
type private interface {
	// Owner returns the rank that owns the tensor with index i in the last result of Tensors, or -1 if the tensor
	// is replicated.
	Owner(i int) int
}

// assignPrivate is assignHeld for a private state. held is the step of this rank's snapshot, or -1, and tensors is
// that snapshot. It chooses the newest step of which the ranks hold every part. If there is none, it returns an
// unsaved error on all ranks.
//
// The ranks bid for each part that they hold, and the highest bidder writes it. The owner bids highest, and
// otherwise the lowest rank. Part 0 is the replicated tensors, and part r+1 is what rank r owns.
func (c *checkpointer) assignPrivate(held int64, tensors []Tensor, state private) (step int, written []Tensor, err error) {
	var parts int64 // 0 if this rank has only replicated tensors
	for i, t := range tensors {
		switch owner := state.Owner(i); {
		case owner < -1 || owner >= c.p.owners:
			return 0, nil, fmt.Errorf("tensor %s of a snapshot is owned by rank %d, but the job has %d ranks", t.Name, owner, c.p.owners)
		case owner >= 0:
			parts = int64(c.p.owners)
		}
	}
	c.waiting(true)
	defer c.waiting(false)
	var incomplete error
	for tried := int64(math.MaxInt64); ; {
		if held >= tried {
			held = -1
		}
		newest := []int64{held, parts}
		if err := c.comm.AllReduce(kernels.Of(newest), kernels.Max); err != nil || newest[0] < 0 {
			return -1, nil, cmp.Or(err, incomplete)
		}
		tried = newest[0]
		bids := make([]int64, 1+newest[1])
		if held == tried {
			bids[0] = int64(c.size - c.rank)
			for i := range tensors {
				owner := state.Owner(i)
				if bids[owner+1] = int64(c.size - c.rank); owner == c.p.owner {
					bids[owner+1] += int64(c.size)
				}
			}
		}
		best := slices.Clone(bids)
		if err := c.comm.AllReduce(kernels.Of(best), kernels.Max); err != nil {
			return 0, nil, err
		}
		if part := slices.Index(best, 0); part >= 0 {
			incomplete = cmp.Or(incomplete, error(unsaved{0, fmt.Errorf("no rank holds the private state of rank %d at step %d", part-1, tried)}))
			continue
		}
		for i, t := range tensors {
			if part := state.Owner(i) + 1; bids[part] == best[part] {
				written = append(written, t)
			}
		}
		return int(tried), written, nil
	}
}

// loaded converts checkpoint tensors to worker Tensors that share their memory. The function stored converts in the
// other direction.
func loaded(ts []checkpoint.Tensor) []Tensor {
	out := make([]Tensor, 0, len(ts))
	for _, t := range ts {
		out = append(out, Tensor(t))
	}
	return out
}
