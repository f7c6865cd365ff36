package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// counting is a tally whose Backward counts the ranks that run it.
type counting struct {
	*tally
	sum   func([]float32) error
	ranks float32
}

func (m *counting) SumBy(sum func([]float32) error) { m.sum = sum }

func (m *counting) Backward(ready func(int, []float32)) (float64, error) {
	one := []float32{1}
	if err := m.sum(one); err != nil {
		return 0, fmt.Errorf("counting: %w", err)
	}
	m.ranks = one[0]
	return m.tally.Backward(ready)
}

// A model all-reduces over the ranks of each generation, and one rank dies. An all-reduce that is waiting for the
// dead rank fails in the same way as a step does.
func TestModelSumsOverRanks(t *testing.T) {
	const size, killedAt = 3, 7
	p := Sampler{Samples: 60, Batch: 10, Epochs: 3, Seed: 1}
	var once sync.Once
	errs, _ := RunCluster(t, size, control.Checkpointing{}, func(r *Rank) error {
		m := &counting{tally: newTally(r.Slot, func() {})}
		st := &State{Model: m, Optimizer: &chronicle{}, Rate: Constant(1), Accumulate: 2, BucketBytes: 8}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if step.Number == killedAt && s.Rank() == 1 {
					once.Do(func() { r.cluster.Kill(r.Slot) })
				}
				if _, err := s.Train(step, func(sample int, in ...[]float32) error {
					in[0][0] = float32(sample)
					return nil
				}); err != nil {
					return err
				}
				if !step.Again && m.ranks != float32(s.Size()) {
					return fmt.Errorf("step %d has counted %v ranks, there are %d", step.Number, m.ranks, s.Size())
				}
			}
			if s.StepsDone() != 18 {
				return fmt.Errorf("%d steps done, want 18", s.StepsDone())
			}
			return nil
		})
	}, nil)
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
}
