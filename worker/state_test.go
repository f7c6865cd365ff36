package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestRunLeavesSettingsUnchanged(t *testing.T) {
	for _, want := range []struct{ split, accumulate, ramp int }{{}, {0, 2, -1}, {2, 0, 0}, {2, 16, 5}} {
		errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
			st := &State{
				Model: newTally(1, func() {}), Optimizer: &chronicle{rate: new(float64)}, Rate: Constant(1),
				Split: want.split, Accumulate: want.accumulate, Ramp: want.ramp,
			}
			return r.Run(st, func(_ context.Context, s *Session) error {
				for step := range s.Steps(Sampler{Samples: 8, Batch: 8, Epochs: 1}) {
					if _, err := s.Train(step, numbered{}.Row); err != nil {
						return err
					}
				}
				if st.Accumulate != want.accumulate || st.Ramp != want.ramp {
					t.Errorf("Accumulate = %d and Ramp = %d, want %+v", st.Accumulate, st.Ramp, want)
				}
				return s.Err()
			})
		}, nil)
		if err := errors.Join(errs...); err != nil {
			t.Error(err)
		}
	}
}
