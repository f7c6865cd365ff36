package worker

import (
	"context"
	"fmt"
	"math"
	"strings"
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
	for _, want := range []string{"not finite", "no name", "twice", "64 names"} {
		if strings.Count(fmt.Sprint(c.said), want) != 1 {
			t.Errorf("said %q, want one warning with %q", c.said, want)
		}
	}
}
