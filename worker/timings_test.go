package worker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// sleeper is a regression model whose backward pass takes a fixed time.
type sleeper struct {
	*regression
	pass time.Duration
}

func (m sleeper) Backward(ready func(int, []float32)) (float64, error) {
	lapse(m.pass, nil)
	return m.regression.Backward(ready)
}

// slowBall is an optimizer whose step takes a fixed time.
type slowBall struct {
	heavyBall
	takes time.Duration
}

func (o *slowBall) Step(rate float64, params, grads []Tensor) error {
	lapse(o.takes, nil)
	return o.heavyBall.Step(rate, params, grads)
}

// In a synctest bubble only sleeping takes time, so every timing is predictable.
func TestStepTimings(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		data := newWaves(64, 4)
		var heard [3][]control.Report
		var walls [3]float64
		errs, _ := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
			var reports []control.Report
			r.Hear = func(r control.Report) { reports = append(reports, r) }
			model := sleeper{newRegression(4, 5, 1), time.Duration(10+10*r.Slot) * ms}
			st := &State{Model: model, Optimizer: &slowBall{takes: 3 * ms}, Rate: Constant(0.05)}
			return r.Run(st, func(_ context.Context, s *Session) error {
				var began time.Time
				for step := range s.Steps(Sampler{Samples: 64, Batch: 16, Epochs: 2, Seed: 3}) {
					if began.IsZero() {
						began = time.Now()
					}
					read := func(sample int, in ...[]float32) error {
						if sample == step.Samples[0] {
							lapse(2*ms, nil)
						}
						return data.row(sample, in...)
					}
					if _, err := s.Train(step, read); err != nil {
						return err
					}
					walls[s.Rank()] = float64(time.Since(began)) / 1e6
					lapse(ms, nil)
				}
				s.reporter.flush() // send the last report, as returning from this function would
				heard[s.Rank()] = reports
				return nil
			})
		}, nil)
		for _, err := range errs {
			t.Error(err)
		}
		for rank, reports := range heard {
			if len(reports) != 8 {
				t.Fatalf("rank %d reported %d steps, want 8", rank, len(reports))
			}
			all := 0.0
			for _, r := range reports {
				got := [...]float64{r.InputMS, r.ComputeMS, r.WaitMS, r.CommMS, r.OptimizerMS, r.SaveMS, r.OtherMS}
				own := float64(reports[0].ComputeMS)
				want := [...]float64{2, own, 30 - own, 0, 3, 0, 1}
				if r.Step == 1 {
					want[6] = 0
				}
				for i, name := range []string{"input", "compute", "wait", "comm", "optimizer", "save", "other"} {
					if got[i] < want[i]-0.01 || got[i] > want[i]+0.01 {
						t.Errorf("rank %d, step %d: %s took %v ms, want %v", rank, r.Step, name, got[i], want[i])
					}
					all += got[i]
				}
			}
			if d := all - walls[rank]; d < -0.02*walls[rank] || d > 0.02*walls[rank] {
				t.Errorf("rank %d: the timings add up to %v ms, and the steps took %v", rank, all, walls[rank])
			}
		}
	})
}

func TestRankZeroReportsHistogramsOfItsParameters(t *testing.T) {
	var steps []int
	var got, want control.Histogram
	errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		r.P.histograms.Every = 3
		r.Hear = func(report control.Report) {
			if report.Histograms != nil {
				steps, got = append(steps, report.Step), (*report.Histograms)[0]
			}
		}
		model := newRegression(5, 8, 1)
		return r.Run(&State{Model: model, Optimizer: &heavyBall{}, Rate: Constant(0.01)}, func(_ context.Context, s *Session) error {
			err := s.Fit(Sampler{Data: wavesData{newWaves(24, 5)}, Batch: 8, Epochs: 2})
			if first := model.Params()[0]; s.Rank() == 0 {
				want = steptime.Histograms([]tensor.Tensor{tensor.Tensor(first)}, func(tensor.Tensor) {})[0]
				want.Name = first.Name
			}
			return err
		})
	}, nil)
	if len(errs) > 0 || fmt.Sprint(steps) != "[1 3 6]" || got != want {
		t.Errorf("after steps %v, the last %+v; want [1 3 6] and %+v; errors %v", steps, got, want, errs)
	}
}
