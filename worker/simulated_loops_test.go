package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// An entryPoint is the Session method with which a simulated program ends its steps.
type entryPoint int

const (
	viaTrain entryPoint = iota
	viaSum
	viaEndStep
)

func (e entryPoint) String() string { return [...]string{"Train", "Sum", "EndStep"}[e] }

// via returns the schedule for a program that uses the given entry point.
func (s schedule) via(entry entryPoint) schedule {
	s.entry = entry
	if entry != viaTrain { // only Train can scale the batch
		s.sampler.ScaleBatch, s.sampler.Batch = false, 8
	}
	return s
}

// A customLoop is a simulated program that runs its model and optimizer itself. It computes the same steps as Train,
// so the same invariants apply. With EndStep it is a Replicated state, whose tensors are their own snapshot.
type customLoop struct {
	*simulatedRank
	tensors []Tensor
	steps   int
	held    bool
}

func (l *customLoop) Held() (int, bool)          { return l.steps, l.held }
func (l *customLoop) Tensors() ([]Tensor, error) { return l.tensors, nil }
func (l *customLoop) Params() []Tensor           { return l.model.Params() }
func (l *customLoop) Drop()                      { l.steps, l.held = 0, false }
func (l *customLoop) Restore([]Tensor) error     { return errors.New("a simulated job has no checkpoints") }

func (l *customLoop) Reload() error { return errors.New("the snapshots have diverged") }

// run runs the rank's program.
func (l *customLoop) run() error {
	plan := l.launcher.plan
	digests, err := l.notes.Init(l.Params())
	if err != nil {
		return err
	}
	l.tensors = slices.Concat(l.Params(), renamed("optimizer.", digests))
	l.p.guards.VerifyEvery = int(plan.seed % 3)
	l.state = &State{Extra: l.tensors, Network: Network{Algorithm: plan.algorithm}}
	finishStep := l.sum
	if plan.entry == viaEndStep {
		l.state.Extra, l.state.Foreign, finishStep = nil, l, l.endStep
	}
	shares := input.NewShares(plan.sampler.sampling(), input.Position{}, nil)
	return l.p.run(l.ctx, l.state, func(_ context.Context, s *Session) error {
		if plan.entry == viaEndStep {
			if err := l.broadcastSnapshot(s); err != nil {
				return err
			}
		}
		l.launcher.enters(l.simulatedRank, s)
		for s.StepsDone() < plan.sampler.Steps() {
			if s.ctx.Err() != nil {
				return context.Cause(s.ctx)
			}
			step := stepOf(shares.Step(s.StepsDone(), s.Rank(), s.Size()))
			l.launcher.begins(l.simulatedRank, s, step)
			if err := finishStep(s, step, l.gradients(step)); err != nil {
				return err
			}
		}
		return nil
	})
}

// broadcastSnapshot copies the source rank's snapshot. An incomplete transfer changes nothing.
func (l *customLoop) broadcastSnapshot(s *Session) error {
	var flat []byte
	for _, t := range l.tensors {
		flat = append(flat, t.Data.Bytes...)
	}
	source, held := s.Source()
	if held { // leave time for a fault while a new rank has the step count, but no snapshot
		lapse(l.within("snapshot", 100*time.Millisecond), s.ctx.Done())
	}
	if err := s.Comm().Broadcast(kernels.Of(flat), source); err != nil {
		return err
	}
	for _, t := range l.tensors {
		flat = flat[copy(t.Data.Bytes, flat):]
	}
	l.steps, l.held = s.StepsDone(), true
	return nil
}

// gradients returns the gradients of this rank's samples, for all parameters.
func (l *customLoop) gradients(step Step) (flat []float32) {
	for param, size := range tallySizes {
		l.compute()
		for k := range size {
			var g float32
			for _, sample := range step.Samples {
				g += pull(sample, param, k)
			}
			flat = append(flat, g)
		}
	}
	return flat
}

// update applies summed gradients.
func (l *customLoop) update(s *Session, step Step, flat []float32) {
	kernels.Scale32(flat, 1/float32(step.Weight))
	var grads []Tensor
	for _, size := range tallySizes {
		grads, flat = append(grads, Tensor{Data: kernels.Of(flat[:size])}), flat[size:]
	}
	_ = l.notes.Step(1, l.Params(), grads) // cannot fail
	l.steps = step.Number + 1
	l.launcher.applies(l.simulatedRank, s, step)
}

func (l *customLoop) sum(s *Session, step Step, grads []float32) error {
	return s.Sum([]kernels.Vector{kernels.Of(grads)}, func() Progress {
		l.update(s, step, grads)
		return Progress{}
	})
}

func (l *customLoop) endStep(s *Session, step Step, grads []float32) error {
	if err := s.Comm().AllReduce(kernels.Of(grads), kernels.Sum); err != nil {
		return err
	}
	l.update(s, step, grads)
	return s.EndStep(Outcome{Snapshot: true, Epoch: step.Epoch + 1}, func() error { return nil })
}
