package worker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
)

// countUp appends one byte per step to its kept data. The byte is summed over all ranks, and equals k in step k.
// countUp first requests a name that is never stored.
func countUp(s *Session, name string, steps int, extra []int64) error {
	if _, err := s.Kept("later"); err != nil {
		return err
	}
	log, err := s.Kept(name)
	for err == nil && len(log) < steps {
		mine := []int64{0}
		for i := s.Rank(); i <= len(log); i += s.Size() {
			mine[0]++
		}
		err = s.Sum([]kernels.Vector{kernels.Of(mine)}, func() Progress {
			log = append(log, byte(mine[0]))
			extra[0] += mine[0]
			s.Keep(name, log)
			return Progress{What: "bytes", Done: len(log), Of: steps}
		})
	}
	if err != nil {
		return err
	}
	for i, b := range log {
		if int(b) != i+1 || extra[0] != int64(steps*(steps+1)/2) || s.StepsDone() != steps {
			return errors.New("a step was lost or applied twice")
		}
	}
	return nil
}

func countingJob(ranks int, name string, steps int) *seattest.Job {
	return &seattest.Job{Ranks: ranks, Main: func(ctx context.Context) error {
		extra := []int64{0}
		st := &State{Extra: []Tensor{{Name: "total", Shape: []int{1}, Data: kernels.Of(extra)}}}
		return Run(ctx, st, func(_ context.Context, s *Session) error { return countUp(s, name, steps, extra) })
	}}
}

func TestSumIsAppliedOnceWhoeverIsLost(t *testing.T) {
	const ranks, steps = 3, 5
	for step := 1; step < steps; step++ {
		for what := range ranks + 2 {
			j := countingJob(ranks, "a", steps)
			var once atomic.Bool
			j.Heard = func(j *seattest.Job, r control.Report) {
				switch {
				case r.Step != step || once.Swap(true):
				case what < ranks:
					j.Kill(what)
				default:
					j.Resize(1 + 4*(what-ranks))
				}
			}
			if err := j.Run(); err != nil || j.Generation() != 3 {
				t.Fatalf("disturbance %d after step %d: generation %d: %v", what, step, j.Generation(), err)
			}
		}
	}
}

func TestWhatIsKeptResumes(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Every: 2, Keep: 2, Resume: true}
	run := func(ranks int, name string, steps int) (*seattest.Job, error) {
		j := countingJob(ranks, name, steps)
		j.Saves = saves
		return j, j.Run()
	}
	if _, err := run(3, "a", 7); err != nil {
		t.Fatal(err)
	}
	j, err := run(2, "a", 30)
	if resumed := slices.ContainsFunc(j.Said(), func(l string) bool { return strings.Contains(l, "7 steps done") }); err != nil || !resumed {
		t.Fatalf("said %q: %v", j.Said(), err)
	}
	if _, err := run(2, "b", 40); err == nil || !strings.Contains(err.Error(), "different data or settings (a, but this run has b)") {
		t.Errorf("with other settings: %v", err)
	}
}

func TestErrTellsOfALostRankBetweenCollectives(t *testing.T) {
	j := &seattest.Job{Ranks: 2}
	j.Main = func(ctx context.Context) error {
		return Run(ctx, nil, func(ctx context.Context, s *Session) error {
			if s.Generation() > 1 {
				return nil
			}
			if s.Rank() == 0 {
				j.Kill(1)
			}
			<-ctx.Done()
			if s.Rank() == 0 && s.Err() == nil {
				t.Error("the generation has ended, and Err is nil")
			}
			return s.Err()
		})
	}
	if err := j.Run(); err != nil {
		t.Error(err)
	}
}

func TestKeepBetweenStepsIsRefused(t *testing.T) {
	j := seattest.Job{Ranks: 1, Main: func(ctx context.Context) error {
		return Run(ctx, nil, func(_ context.Context, s *Session) error {
			s.Keep("a", []byte{1})
			return nil
		})
	}}
	if err := j.Run(); err == nil || !strings.Contains(err.Error(), "between steps") {
		t.Error(err)
	}
}
