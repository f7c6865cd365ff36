package worker

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// Progress is what a step without gradients shows of itself.
type Progress struct {
	What     string // is counted: "trees"
	Done, Of int    // Of is 0 where it isn't known
	Loss     float64
	NoLoss   bool
	Samples  int // of all ranks
}

// Sum is a step without gradients, for learners that count: it adds up vectors over all ranks, in place,
// and calls apply, which changes State.Extra or calls Keep. Apply must do the same on every rank, and
// must not communicate. Ranks compare what it has changed, and the job ends if they diverge. Sum is collective.
//
// The step is one like Train's: applied on all ranks or done again in the next generation, reported, and
// followed by a checkpoint, a stop or a resize where one is due. Those two end the session with an error.
func (s *Session) Sum(vectors []kernels.Vector, apply func() Progress) error {
	if s.err != nil {
		return s.err
	}
	if s.replay != nil {
		return s.fail(BadInput(errors.New("Sum was called after the last step of its phase: have the program continue from StepsDone")))
	}
	if s.st.Model != nil || s.st.Foreign != nil {
		return s.fail(errors.New("Sum needs a State without a Model: Train and Sum count the same steps"))
	}
	s.release()
	if s.atMaxSteps() {
		return s.fail(s.pause())
	}
	s.comm.At(s.st.step + 1)
	if err := s.AllSum(vectors...); err != nil {
		return err
	}
	all := s.word()
	s.sumVerifier.mark(&all)
	if err := s.meet(func() error { return s.comm.AllReduce(kernels.Of(all[:]), kernels.Max) }); err != nil {
		return err
	}
	b := &s.ownBill
	s.st.kept = s.st.kept.including(s.asked)
	s.applying = true
	progress := s.sumVerifier.watch(s.st, all, apply)
	s.applying = false
	s.st.step++
	s.p.at.Store(int64(s.jobStep()))
	b.charge(&b.optimizer)

	err := s.verifySum()
	if err == nil && !s.counts {
		s.counts, err = true, s.beginSaving()
	}
	if err == nil {
		err = s.checkpoint(Step{}, all)
	}
	b.charge(&b.save)
	s.reportProgress(progress)
	switch {
	case err != nil:
		return s.fail(err)
	case all[wordStop] != 0:
		return s.fail(ErrStopped)
	case all[wordGeneration] > int64(s.gen.ID):
		s.abreast = true
		return s.fail(ErrResized)
	}
	return s.err
}

// AllSum adds up vectors over all ranks, in place, in the midst of a step of Sum. It is collective.
func (s *Session) AllSum(vectors ...kernels.Vector) error {
	s.p.phases.collective.Store(true)
	s.offerWhole(false)
	return s.meet(func() error {
		for _, v := range vectors {
			if len(v.Bytes) == 0 {
				continue
			}
			if err := s.comm.AllReduce(v, kernels.Sum); err != nil {
				return err
			}
		}
		return nil
	})
}

// meet runs collectives between two stretches of the program's own work.
func (s *Session) meet(collectives func() error) error {
	if s.err != nil {
		return s.err
	}
	if s.ctx.Err() != nil { // a rank alone has no peers to hear it from
		return s.fail(context.Cause(s.ctx))
	}
	b := &s.ownBill
	b.charge(&b.compute)
	s.p.doing.set(waits)
	err := collectives()
	s.p.doing.set(works)
	b.charge(&b.comm)
	if err != nil {
		return s.fail(err)
	}
	return nil
}

func (s *Session) reportProgress(p Progress) {
	r := control.Report{
		Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Size: s.size, T: float64(time.Now().UnixMicro()) / 1e6,
		Step: s.st.step, What: p.What, StepOfEpoch: p.Done, StepsPerEpoch: p.Of, Samples: p.Samples, NoLoss: p.NoLoss,
	}
	if p.Of > 0 && !p.NoLoss { // what has no loss prepares for more
		r.Steps = r.Step + max(p.Of-p.Done, 0)
	}
	if r.NotFinite = p.NoLoss || math.IsNaN(p.Loss) || math.IsInf(p.Loss, 0); !r.NotFinite {
		r.Loss = p.Loss
	}
	s.ownBill.close(&r)
	s.hold(r)
}
