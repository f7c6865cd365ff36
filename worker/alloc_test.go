package worker

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

func TestSteadyStepAllocatesNothing(t *testing.T) {
	for _, wire := range []kernels.Type{kernels.Float32, kernels.Float16} {
		t.Run(wire.String(), func(t *testing.T) { allocatesNothing(t, 2, wire, false) })
	}
	t.Run("sharded", func(t *testing.T) { allocatesNothing(t, 3, kernels.Float32, true) })
}

// allocatesNothing is AllocatesNothing for a network with gradient clipping.
func allocatesNothing(t *testing.T, ranks int, wire kernels.Type, sharded bool) {
	AllocatesNothing(t, ranks, func() (*State, error) {
		o := &fusedBall{factors: make([]float64, 0, 960)}
		return &State{Model: newRegression(20, 16, 1), Optimizer: o, Rate: Constant(0.01), ClipNorm: 1, Wire: wire, ShardOptimizer: sharded}, nil
	})
}

// AllocatesNothing trains a regression with 20 features on several ranks in this process, and checks that steps do not
// allocate after a warm-up.
func AllocatesNothing(t *testing.T, ranks int, newState func() (*State, error)) {
	const warm, measured = 20, 40
	var before, after runtime.MemStats
	var together sync.WaitGroup
	together.Add(ranks)
	errs, _ := RunCluster(t, ranks, control.Checkpointing{}, func(r *Rank) error {
		state, err := newState()
		if err != nil {
			return err
		}
		data := newWaves(960, 20)
		return r.Run(state, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 960, Batch: 16, Epochs: 1, Seed: 1}) {
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
				// All ranks have finished the same step, and are at or about to reach this point.
				switch step.Number {
				case warm:
					together.Done()
					together.Wait()
					if s.Rank() == 0 {
						runtime.ReadMemStats(&before)
					}
					if err := s.Comm().Barrier(); err != nil {
						return err
					}
				case warm + measured - 1:
					if err := s.Comm().Barrier(); err != nil {
						return err
					}
					if s.Rank() == 0 {
						runtime.ReadMemStats(&after)
					}
					if err := s.Comm().Barrier(); err != nil {
						return err
					}
				}
			}
			return nil
		})
	}, nil)
	for _, err := range errs {
		t.Error(err)
	}
	// Round down like testing.AllocsPerRun, so that occasional allocations by the runtime are not counted.
	if n := after.Mallocs - before.Mallocs; n/measured > 0 {
		t.Errorf("%d steps of %d ranks have allocated %d times, %d bytes", measured, ranks, n, after.TotalAlloc-before.TotalAlloc)
	}
}
