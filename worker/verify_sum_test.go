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

// sumRank is one process of a program that uses Session.Sum.
type sumRank struct {
	*Session
	weights, own []float64 // in State.Extra
	moment       float64   // not in the state
}

// sumJob returns a job with 30 steps. Each step applies a momentum update and then calls inApply. between is called
// before each step.
func sumJob(ranks, every int, between, inApply func(r *sumRank)) *seattest.Job {
	return &seattest.Job{Ranks: ranks, Guards: control.Guards{VerifyEvery: every}, Main: func(ctx context.Context) error {
		r := &sumRank{weights: make([]float64, 8), own: make([]float64, 1)}
		st := &State{Extra: []Tensor{{Name: "w", Shape: []int{8}, Data: kernels.Of(r.weights)}, {Name: "own", Shape: []int{1}, Data: kernels.Of(r.own)}}}
		return Run(ctx, st, func(_ context.Context, s *Session) error {
			r.Session = s
			for s.StepsDone() < 30 {
				between(r)
				gradient := []float64{1}
				err := s.Sum([]kernels.Vector{kernels.Of(gradient)}, func() Progress {
					r.moment = 0.9*r.moment + gradient[0]
					for i := range r.weights {
						r.weights[i] -= r.moment
					}
					inApply(r)
					return Progress{NoLoss: true}
				})
				if err != nil {
					return err
				}
			}
			return nil
		})
	}}
}

func unchanged(*sumRank) {}

func TestHiddenStateIsReportedAfterAKill(t *testing.T) {
	for _, ranks := range []int{2, 3} {
		var j *seattest.Job
		var arrived atomic.Int64
		j = sumJob(ranks, 100, func(r *sumRank) {
			if r.StepsDone() == 10 && arrived.Add(1) == int64(ranks) { // so all survivors have applied step 10
				j.Kill(1)
			}
		}, unchanged)
		j.Heard = func(_ *seattest.Job, r control.Report) {
			if r.Step > 10+fullChecks {
				t.Errorf("%d ranks have reached step %d", ranks, r.Step)
			}
		}
		err := j.Run()
		wantRefusal(t, err, control.StatusDisagree, "extra.w differs between rank")
		wantRefusal(t, err, control.StatusDisagree, "package dist (docs/guides/porting.md)")
		if saveable := !errors.As(err, new(diverged)); saveable != (ranks == 3) {
			t.Errorf("%d ranks: the state can be saved: %t; only a majority's can", ranks, saveable)
		}
	}
}

func TestDifferencesUnderSum(t *testing.T) {
	flip := func(r *sumRank) {
		if r.Rank() == 1 && r.StepsDone() == 10 {
			r.weights[7] += 100
		}
	}
	keep := func(r *sumRank) { r.Keep("log", []byte{byte(r.Rank() * (r.StepsDone() / 10))}) }
	for name, c := range map[string]struct {
		every            int
		between, inApply func(r *sumRank)
		said, failure    string
	}{
		"none":                  {every: 4, between: unchanged, inApply: unchanged},
		"repaired":              {4, flip, unchanged, "extra.w differs between ranks 0, 2 and rank 1; rank 1 got the values", ""},
		"found only at the end": {100, flip, unchanged, "", "after step 30, extra.w differs between ranks 0, 2 and rank 1"},
		"kept data":             {4, unchanged, keep, "", "after step 13, the data of Session.Keep differs"},
		"a rank's own tensor":   {4, func(r *sumRank) { r.own[0] += float64(r.Rank()) }, unchanged, "extra.own differs", ""},
		"turned off":            {every: 0, between: flip, inApply: keep},
	} {
		t.Run(name, func(t *testing.T) {
			j := sumJob(3, c.every, c.between, c.inApply)
			err := j.Run()
			if c.failure != "" {
				wantRefusal(t, err, control.StatusDisagree, c.failure)
			} else if err != nil {
				t.Error(err)
			}
			said := j.Said()
			if c.said == "" && len(said) > 0 || c.said != "" && (len(said) != 1 || !strings.Contains(said[0], c.said)) {
				t.Errorf("the job said %q, want %q", said, c.said)
			}
		})
	}
}

func TestFollowsCPUs(t *testing.T) {
	x := mismatch{groups: [][]int{{0, 1}, {2}}}
	for _, cpus := range [][]int64{{7, 7, 8}, {7, 7, 7}, {7, 8, 8}} {
		if got, want := followsCPUs(x, cpus), slices.Equal(cpus, []int64{7, 7, 8}); got != want {
			t.Errorf("CPUs %v explain the groups %v: %t, want %t", cpus, x.groups, got, want)
		}
	}
}
