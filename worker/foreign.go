package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Foreign is the state of a program that another framework trains, such as PyTorch. The program takes
// snapshots of it between steps, and ends each step with Session.EndStep. When a generation begins, it
// sends the snapshot of rank Session.Source to all.
type Foreign interface {
	// Held returns how many steps were done at the newest snapshot; false if there is none.
	Held() (steps int, ok bool)
	// Tensors returns that snapshot for a checkpoint. Their memory is read until the session's call returns.
	Tensors() ([]Tensor, error)
	// Restore takes the tensors of the checkpoint that the job resumes from, on the source rank.
	Restore([]Tensor) error
}

// Source is the rank that had the newest state when the generation began. held is false where no rank
// had one, so that the source has begun anew or from a checkpoint.
func (s *Session) Source() (rank int, held bool) { return s.st.source, s.st.inherited }

// Waiting tells the job whether this rank waits for others in a collective of the program's own, so that
// it isn't taken for the rank that hangs. Any goroutine may call it.
func (s *Session) Waiting(on bool) {
	if on {
		s.p.doing.set(waits)
	} else {
		s.p.doing.set(works)
	}
}

// FixRanks tells the job whether the program needs the ranks that it has. While it does, the job is not
// resized, and a lost rank ends it.
func (s *Session) FixRanks(fixed bool) error {
	if s.p.fixed == fixed || !s.p.elastic {
		return nil
	}
	s.p.fixed = fixed
	self := s.p.self
	self.Fixed = fixed
	if err := s.p.job.Register(s.ctx, self); err != nil {
		return s.fail(fmt.Errorf("telling the job whether its ranks may change: %w", err))
	}
	return nil
}

// SaveHeld writes rank 0's newest snapshot as a checkpoint, where the job keeps any. It is collective, and
// returns when the checkpoint is durable.
func (s *Session) SaveHeld() error {
	if s.err != nil || s.p.saves.Dir == "" {
		return s.err
	}
	held := []int64{-1}
	if steps, ok := s.st.Foreign.Held(); ok {
		held[0] = int64(steps)
	}
	err := s.comm.Broadcast(kernels.Of(held), 0)
	if err == nil && held[0] >= 0 {
		done := s.st.step
		s.st.step = int(held[0])
		err = s.saveLast(s.st.after.epoch)
		s.st.step = done
	}
	if err != nil {
		return s.fail(err)
	}
	return nil
}

// rollBack sets a foreign state's count of steps to that of its newest snapshot.
func (st *State) rollBack() {
	if st.Foreign != nil {
		st.step, st.ready = st.Foreign.Held()
	}
}

// checkForeign refuses flags that need a model which gorun computes itself.
func (p *process) checkForeign(st *State) error {
	_, replicated := st.Foreign.(Replicated)
	switch {
	case st.Foreign == nil:
	case st.Model != nil || len(st.Extra) > 0:
		return errors.New("a worker.State that is Foreign has no Model and no Extra")
	case !replicated && cmp.Or(p.guards.OnNaN, control.OnNaNStop) != control.OnNaNStop:
		return BadInput(errors.New("--on-nan: this program applies its gradients itself: leave the flag out"))
	case p.scale && !p.guards.Benchmark: // a benchmark finds out how the batch scales
		return BadInput(errors.New("--scale-batch: this program chooses its batch itself: leave the flag out"))
	}
	return nil
}

// checkHeld refuses checkpoints of a program that takes no snapshots: it would neither save nor resume.
func (s *Session) checkHeld() error {
	if s.st.Foreign == nil || s.p.saves.Dir == "" {
		return nil
	}
	if _, ok := s.st.Foreign.Held(); ok {
		return nil
	}
	if _, ok := s.st.Foreign.(Replicated); ok {
		return BadInput(errors.New("--checkpoint: this program neither saves nor resumes, because it has no loop over job.Batches"))
	}
	return BadInput(errors.New("--checkpoint: this program neither saves nor resumes, because it trains outside hvd.elastic.run"))
}

// expose makes the state ready to be saved. It is collective. Rank 0 writes all of a foreign state,
// because ranks may differ in it, as in the running statistics of batch normalisation.
func (s *Session) expose() (err error) {
	if len(s.st.kept) > 0 { // its sizes have changed
		return s.beginSaving()
	}
	if s.st.Foreign == nil {
		return s.st.placement.look()
	}
	var tensors []Tensor
	if s.rank == 0 {
		if tensors, err = s.st.Foreign.Tensors(); err != nil {
			return err
		}
	}
	bytes := []int64{0}
	for _, t := range tensors {
		bytes[0] += int64(len(t.Data.Bytes))
	}
	if err := s.comm.Broadcast(kernels.Of(bytes), 0); err != nil {
		return err
	}
	s.saving.shard, err = checkpoint.Cut(nil, checkpoint.Own{Tensors: stored(tensors), Most: bytes[0]}, s.rank, s.size)
	return err
}

// loaded is the inverse of stored.
func loaded(ts []checkpoint.Tensor) []Tensor {
	out := make([]Tensor, 0, len(ts))
	for _, t := range ts {
		out = append(out, Tensor(t))
	}
	return out
}
