package worker

import (
	"context"
	"errors"
	"strings"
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

func TestUnusedGPUIsReportedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		foreign  Foreign
		warnings int
	}{"Sum": {nil, 1}, "Replicated": {&customLoop{}, 1}, "another framework": {&privateState{}, 0}} {
		errs, cluster := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
			r.P.device.Kind = control.DeviceCUDA
			return r.Run(&State{Foreign: c.foreign}, func(_ context.Context, s *Session) (err error) {
				for err == nil && s.StepsDone() < 3 {
					if c.foreign != nil {
						err = s.EndStep(Outcome{}, s.Comm().Barrier)
					} else {
						err = s.Sum(nil, func() Progress { return Progress{} })
					}
				}
				return err
			})
		}, nil)
		if said := strings.Join(cluster.said, "\n"); errs != nil || strings.Count(said, "--device cuda has no effect") != c.warnings {
			t.Errorf("%s: errors %v, said %q; want %d warnings", name, errs, said, c.warnings)
		}
	}
}
