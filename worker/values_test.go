package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestValuesGoWithTheStepBefore(t *testing.T) {
	var got []map[string]float64
	errs, c := RunCluster(t, 1, control.Checkpointing{}, func(r *Rank) error {
		r.Hear = func(report control.Report) { got = append(got, *report.Values) }
		return r.Run(&State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}, func(_ context.Context, s *Session) error {
			s.Report("before", 1)
			for step := range s.Steps(Sampler{Data: wavesData{newWaves(24, 5)}, Batch: 8, Epochs: 1}) {
				if _, err := s.Train(step); err != nil {
					return err
				}
				s.Report("n", math.NaN())
				s.Report("two\nlines", 1)
				s.Report("n", -1)
				s.Report("n", float64(s.StepsDone()))
			}
			for i := range 1000 {
				s.Report(fmt.Sprint("after", i), 1)
			}
			return nil
		})
	}, nil)
	if len(errs) > 0 || len(got) != 3 || fmt.Sprint(got[:2]) != "[map[before:1 n:1] map[n:2]]" || len(got[2]) != mostValues-1 {
		t.Errorf("reported %v; errors %v", got, errs)
	}
	for _, want := range []string{"not finite", "not a valid metric name", "twice", "64 names"} {
		if strings.Count(fmt.Sprint(c.said), want) != 1 {
			t.Errorf("said %q, want one warning with %q", c.said, want)
		}
	}
}

// If rank 0 is lost after a step, that step's loop body runs again. Reporting its metrics again causes no warning.
func TestValuesOfABodyThatComesAgain(t *testing.T) {
	var killed atomic.Bool
	errs, c := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		return r.Run(&State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Data: wavesData{newWaves(32, 5)}, Batch: 8, Epochs: 1}) {
				if _, err := s.Train(step); err != nil {
					return err
				}
				s.Report("n", 1)
				if _, err := s.Mean(1, 1); err != nil { // after this, both ranks have applied the step
					return err
				}
				if s.Rank() == 0 && s.StepsDone() == 2 && !killed.Swap(true) {
					r.cluster.Kill(r.Slot)
					return errors.New("killed")
				}
			}
			return s.Err()
		})
	}, nil)
	if len(errs) > 0 || len(c.said) > 0 || !killed.Load() {
		t.Errorf("errors %v, said %q, killed: %v; want only a kill", errs, c.said, killed.Load())
	}
}

func TestWhatIsSaidOfNumbersThatCantBeMeant(t *testing.T) {
	data := wavesData{newWaves(8, 5)}
	never := Validation{Data: data, Maximize: "f1", Patience: 2, Metrics: Metrics{"f1": func(_, _ []float32) float64 { return math.NaN() }}}
	for want, st := range map[string]*State{
		"the learning rate is NaN: want":                  {Rate: Constant(math.NaN())},
		"warning: the learning rate is -0.001":            {Rate: Constant(-0.001)},
		"stopping early after step 2: f1 was always NaN,": {Rate: Constant(0.01), Validation: never},
	} {
		st.Model, st.Optimizer = newRegression(5, 8, 1), &heavyBall{}
		errs, c := RunCluster(t, 1, control.Checkpointing{}, func(r *Rank) error {
			return r.Run(st, func(_ context.Context, s *Session) error { return s.Fit(Sampler{Data: data, Batch: 8, Epochs: 3}) })
		}, nil)
		if got := fmt.Sprint(errs, c.said); !strings.Contains(got, want) {
			t.Errorf("errors and lines are %s, want %q", got, want)
		}
	}
}
