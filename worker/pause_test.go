package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// wantMaxSteps checks that all ranks stopped at the --max-steps limit, with a checkpoint of that step.
func wantMaxSteps(t *testing.T, errs []error, c *Cluster, step int) {
	t.Helper()
	if len(errs) != c.size {
		t.Fatalf("%d of %d ranks have stopped: %v", len(errs), c.size, errs)
	}
	for _, err := range errs {
		if kind, _ := classify(err); kind != control.KindMaxSteps || !errors.Is(err, ErrStopped) {
			t.Fatalf("a rank has ended with %v, of kind %s", err, kind)
		}
	}
	if saved := c.savedNow(); len(saved) == 0 || saved[len(saved)-1].Step != step {
		t.Fatalf("checkpoints %+v, want the last of step %d", saved, step)
	}
}

func TestMaxStepsStopsAndResumes(t *testing.T) {
	p := Sampler{Samples: 64, Batch: 8, Epochs: 2, Seed: 1}
	nothing := func(*Session, *regression, *heavyBall, int) Row { return nil }
	_, _, _, want := guarded(t, 3, p, control.Checkpointing{}, control.Guards{}, nothing)

	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	for range 2 { // the second job has nothing to do
		errs, c, _, _ := guarded(t, 3, p, saves, control.Guards{MaxSteps: 5}, nothing)
		wantMaxSteps(t, errs, c, 5)
	}
	errs, _, _, got := guarded(t, 3, p, saves, control.Guards{MaxSteps: 16}, nothing) // the limit equals the job's total steps
	if errs != nil || len(want[0]) == 0 || !slices.Equal(got[0], want[0]) {
		t.Errorf("the resumed job has ended with %v and weights %v, want %v", errs, got[0], want[0])
	}
}

func TestLastCheckpointHasTheChangesOfTheLoopBody(t *testing.T) {
	data := newWaves(32, 5)
	for _, published := range []bool{false, true} { // the periodic checkpoint, by the end of the body
		train := func(saves control.Checkpointing, epochs, maxSteps int) (weights []float32) {
			RunCluster(t, 3, saves, func(r *Rank) error {
				r.P.guards.MaxSteps = maxSteps
				m := newRegression(5, 8, 1)
				return r.Run(&State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01)}, func(_ context.Context, s *Session) error {
					for step := range s.Steps(Sampler{Samples: 32, Batch: 8, Epochs: epochs}) {
						if _, err := s.Train(step, data.row); err != nil {
							return err
						}
						m.w2[0] /= 2
						if published {
							_, _ = s.Evaluate(3, data.row, func(int, []float32) float64 { return 0 }) // s.Err has the error
						}
					}
					if s.Rank() == 0 && s.Err() == nil {
						weights = slices.Concat(m.w1, m.w2)
					}
					return s.Err()
				})
			}, nil)
			return weights
		}
		want := train(control.Checkpointing{}, 2, 0)
		for _, first := range []struct{ epochs, maxSteps int }{{2, 4}, {1, 0}} {
			saves := control.Checkpointing{Dir: t.TempDir(), Every: 4, Keep: 1, Resume: true}
			train(saves, first.epochs, first.maxSteps)
			if got := train(saves, 2, 0); len(want) == 0 || !slices.Equal(got, want) {
				t.Errorf("published %v, first job %+v: the resumed job's weights differ from an uninterrupted job's", published, first)
			}
		}
	}
}

func TestMaxStepsOfSum(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	run := func(limit int) ([]error, *Cluster) {
		return RunCluster(t, 2, saves, func(r *Rank) error {
			r.P.guards.MaxSteps = limit
			extra := []int64{0}
			st := &State{Extra: []Tensor{{Name: "total", Shape: []int{1}, Data: kernels.Of(extra)}}}
			return r.Run(st, func(_ context.Context, s *Session) error { return countUp(s, "a", 6, extra) })
		}, nil)
	}
	for _, limit := range []int{2, 2, 4} {
		errs, c := run(limit)
		wantMaxSteps(t, errs, c, limit)
	}
	if errs, _ := run(0); errs != nil {
		t.Errorf("the resumed job: %v", errs)
	}
}

// stepCounter is a Foreign state that consists of its number of steps.
type stepCounter struct {
	steps [1]int64
	held  bool
}

func (c *stepCounter) Held() (int, bool) { return int(c.steps[0]), c.held }

func (c *stepCounter) Tensors() ([]Tensor, error) {
	return []Tensor{{Name: "steps", Shape: []int{1}, Data: kernels.Of(c.steps[:])}}, nil
}

func (c *stepCounter) Restore(ts []Tensor) error {
	c.steps[0] = kernels.As[int64](ts[0].Data)[0]
	return nil
}

// runCounter counts up to total steps on two ranks. applied is the number of steps that rank 0 applied in this job.
func runCounter(t *testing.T, saves control.Checkpointing, g control.Guards, total int) (errs []error, c *Cluster, applied int) {
	t.Helper()
	errs, c = RunCluster(t, 2, saves, func(r *Rank) error {
		r.P.guards = g
		counter := new(stepCounter)
		return r.Run(&State{Foreign: counter}, func(_ context.Context, s *Session) error {
			for s.StepsDone() < total {
				counter.steps[0], counter.held = int64(s.StepsDone()+1), true
				if s.Rank() == 0 {
					applied++
				}
				sum := func() error { return s.Comm().AllReduce(kernels.Of(make([]float32, 1000)), kernels.Sum) }
				if err := s.EndStep(Outcome{Snapshot: true, Steps: total}, sum); err != nil {
					return err
				}
			}
			return nil
		})
	}, nil)
	return errs, c, applied
}

func TestMaxStepsOfForeignState(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	for _, x := range []struct{ limit, applied int }{{3, 3}, {3, 0}, {5, 2}} {
		errs, c, applied := runCounter(t, saves, control.Guards{MaxSteps: x.limit}, 9)
		wantMaxSteps(t, errs, c, x.limit)
		if applied != x.applied {
			t.Errorf("--max-steps %d: %d steps were applied, want %d", x.limit, applied, x.applied)
		}
	}
}

func TestBenchmarkEndsWithTheLastStep(t *testing.T) {
	errs, _, applied := runCounter(t, control.Checkpointing{}, control.Guards{MaxSteps: 50, Benchmark: true}, 4)
	e, ok := errors.AsType[paused](errors.Join(errs...))
	if !ok || applied != 4 {
		t.Fatalf("%d steps, then %v; want a stop after 4", applied, errs)
	}
	if e.setup.Host != "h" || e.setup.Cores < 1 || e.setup.Algorithm != control.AlgorithmAuto {
		t.Errorf("setup %+v", e.setup)
	}
}

func TestBenchmarkSavesNoModel(t *testing.T) {
	path := filepath.Join(t.TempDir(), "model.safetensors")
	errs, _ := RunCluster(t, 1, control.Checkpointing{}, func(r *Rank) error {
		r.P.guards.Benchmark = true
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}
		return r.Run(st, func(_ context.Context, s *Session) error { return s.Save(path) })
	}, nil)
	if _, err := os.Stat(path); errs != nil || err == nil {
		t.Errorf("the job has ended with %v, and %s: %v", errs, path, err)
	}
}
