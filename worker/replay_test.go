package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// validating is a program that evaluates its model after each epoch. Before each step and each evaluation, it calls
// meddle with a description of that action.
type validating func(s *Session, data *waves, epochs int, meddle func(what string) error) error

const perEpoch = 8 // steps

func validated() Sampler { return Sampler{Samples: 64, Batch: 8, Seed: 1} }

func validate(s *Session, data *waves, epoch int, meddle func(what string) error) error {
	if err := meddle(fmt.Sprintf("validate %d", epoch)); err != nil {
		return err
	}
	off, err := s.Evaluate(64, data.row, func(_ int, out []float32) float64 { return float64(out[0]) })
	if err != nil {
		return err
	}
	s.Log("epoch %d: %.3f", epoch, off)
	return nil
}

// inLoop validates inside a single loop over Steps.
func inLoop(s *Session, data *waves, epochs int, meddle func(what string) error) error {
	p := validated()
	p.Epochs = epochs
	for step := range s.Steps(p) {
		if err := meddle(fmt.Sprintf("step %d", step.Number)); err != nil {
			return err
		}
		if _, err := s.Train(step, data.row); err != nil {
			return err
		}
		if (step.Number+1)%perEpoch != 0 {
			continue
		}
		if err := validate(s, data, step.Epoch+1, meddle); err != nil {
			return err
		}
	}
	return s.Err()
}

// loopEach runs one loop over Steps per epoch, and validates between the loops.
func loopEach(s *Session, data *waves, epochs int, meddle func(what string) error) error {
	for epoch := 1; epoch <= epochs; epoch++ {
		p := validated()
		p.Epochs = epoch
		for step := range s.Steps(p) {
			if err := meddle(fmt.Sprintf("step %d", step.Number)); err != nil {
				return err
			}
			if _, err := s.Train(step, data.row); err != nil {
				return err
			}
		}
		if s.Err() != nil {
			return s.Err()
		}
		if err := validate(s, data, epoch, meddle); err != nil {
			return err
		}
	}
	return nil
}

// run runs the program on three ranks. The rank in slot victim calls do once, when it reaches point. run returns
// the logged epoch lines and the ranks' errors.
func (v validating) run(t *testing.T, saves control.Checkpointing, epochs, victim int, point string, do func(c *Cluster, r *Rank) error) ([]string, []error) {
	t.Helper()
	data := newWaves(64, 5)
	var once sync.Once
	var cluster *Cluster
	there := make(chan struct{})
	errs, c := RunCluster(t, 3, saves, func(r *Rank) error {
		<-there
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}
		return r.Run(st, func(_ context.Context, s *Session) error {
			return v(s, data, epochs, func(what string) (err error) {
				if r.Slot == victim && what == point {
					once.Do(func() { err = do(cluster, r) })
				}
				return err
			})
		})
	}, func(c *Cluster) { cluster = c; close(there) })
	return slices.DeleteFunc(c.said, func(line string) bool { return !strings.HasPrefix(line, "epoch") }), errs
}

// Code between two steps takes effect exactly once, no matter when a rank is lost.
func TestEpochsAreValidatedOnce(t *testing.T) {
	testsize.Long(t)
	const epochs = 3
	for name, program := range map[string]validating{"in the loop": inLoop, "between loops": loopEach} {
		want, errs := program.run(t, control.Checkpointing{}, epochs, -1, "", nil)
		if len(errs) > 0 || len(want) != epochs {
			t.Fatalf("undisturbed: %q, %v", want, errs)
		}
		points := []string{"step 0", "step 1", "step 8", "step 9", "validate 1", "validate 2", "validate 3"}
		for _, point := range points {
			for victim := range 3 {
				t.Run(fmt.Sprintf("%s: rank %d is lost at %s", name, victim, point), func(t *testing.T) {
					got, errs := program.run(t, control.Checkpointing{}, epochs, victim, point, func(c *Cluster, r *Rank) error {
						c.Kill(r.Slot)
						return errors.New("killed")
					})
					if victim == 0 && strings.HasPrefix(point, "step") { // no survivor knows how far rank 0 got, so a line may repeat
						got = slices.Compact(got)
					}
					if len(errs) > 0 || !slices.Equal(got, want) {
						t.Errorf("validated %q, want %q; errors %v", got, want, errs)
					}
				})
			}
		}
	}
}

// A job that is stopped and resumed also validates each epoch once, and remembers the scores of earlier epochs.
func TestAResumedJobValidatesWhatIsLeft(t *testing.T) {
	const epochs = 3
	for name, program := range map[string]validating{"in the loop": inLoop, "between loops": loopEach} {
		want, _ := program.run(t, control.Checkpointing{}, epochs, -1, "", nil)
		for _, point := range []string{"step 6", "step 7", "step 8", "step 15", "step 16", "validate 1"} {
			t.Run(name+": stopped at "+point, func(t *testing.T) {
				saves := control.Checkpointing{Dir: t.TempDir(), Keep: 2}
				before, errs := program.run(t, saves, epochs, 1, point, func(_ *Cluster, r *Rank) error {
					r.P.stop()
					return nil
				})
				for _, err := range errs {
					if !errors.Is(err, ErrStopped) {
						t.Fatal(errs)
					}
				}
				saves.Resume = true
				after, errs := program.run(t, saves, epochs, -1, "", nil)
				if got := slices.Concat(before, after); len(errs) > 0 || !slices.Equal(got, want) {
					t.Errorf("validated %q and then %q, want %q; errors %v", before, after, want, errs)
				}
			})
		}
	}
}
