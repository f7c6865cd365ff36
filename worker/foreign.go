package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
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
func (s *Session) Waiting(on bool) {
	if on {
		s.p.doing.Set(steptime.Waits)
	} else {
		s.p.doing.Set(steptime.Works)
	}
}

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

// SaveHeld writes rank 0's latest snapshot of a [Foreign] state as a checkpoint, if checkpoints are enabled. It is
// collective, and returns when the checkpoint is durable.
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

// rollBack resets the step count to that of the program's latest snapshot, if another framework trains the state
// (see Foreign).
func (st *State) rollBack() {
	if st.Foreign != nil {
		st.step, st.ready = st.Foreign.Held()
	}
}

// checkForeign rejects flags that work only with a model that gorun runs itself.
func (p *process) checkForeign(st *State) error {
	_, replicated := st.Foreign.(Replicated)
	switch {
	case st.Foreign == nil:
	case st.Model != nil || len(st.Extra) > 0:
		return errors.New("a worker.State with Foreign set must not have a Model or Extra")
	case !replicated && cmp.Or(p.guards.OnNaN, control.OnNaNStop) != control.OnNaNStop:
		return BadInput(errors.New("--on-nan: this program applies its gradients itself: remove the flag"))
	case p.scale && !p.guards.Benchmark: // a benchmark detects how the batch scales
		return BadInput(errors.New("--scale-batch: this program chooses its batch itself: remove the flag"))
	}
	return nil
}

// checkHeld rejects --checkpoint for a Foreign state (one trained by another framework) that has no snapshot,
// because such a program could neither save nor resume.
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

// prepareSave makes the state ready to be written to a checkpoint, for example by downloading it from the GPU. It
// is collective. If another framework trains the state (see Foreign), only rank 0 writes it, because parts such as
// batch norm statistics may differ between ranks.
func (s *Session) prepareSave() (err error) {
	if len(s.st.kept) > 0 { // the sizes may have changed
		return s.beginSaving()
	}
	if s.st.Foreign == nil {
		return s.st.placement.Download()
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

// loaded converts checkpoint tensors to worker Tensors that share their memory. The function stored converts in the
// other direction.
func loaded(ts []checkpoint.Tensor) []Tensor {
	out := make([]Tensor, 0, len(ts))
	for _, t := range ts {
		out = append(out, Tensor(t))
	}
	return out
}
