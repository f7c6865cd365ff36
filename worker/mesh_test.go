package worker

import (
	"context"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/input"
)

// tallyInParts trains a tally with Split: 2, and checks that each rank's parameters reflect all steps except
// skipped.
func tallyInParts(t *testing.T, ranks int, guards control.Guards, skipped int, before func(s *Session, m *tally)) (said string) {
	p := Sampler{Samples: 48, Batch: 8, Epochs: 1}
	var want account
	for step := range p.Steps() {
		if step != skipped {
			want.consume(input.NewShares(p.sampling(), input.Position{}, nil).Step(step, 0, 1).Samples)
		}
	}
	errs, c := RunCluster(t, ranks, control.Checkpointing{}, func(r *Rank) error {
		r.P.guards = guards
		m := newTally(1, func() {})
		st := &State{Model: m, Optimizer: &chronicle{}, Rate: Constant(1), Split: 2}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				before(s, m)
				if _, err := s.Train(step, numbered{}.Row); err != nil {
					return err
				}
			}
			got := accountOf(st, want)
			got.origin = 0
			if got != want {
				t.Errorf("rank %d, with %v, has %+v, want its parameters of %+v", s.Rank(), s.Role(), got, want)
			}
			return nil
		})
	}, nil)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return strings.Join(c.said, "\n")
}

func TestDataParallelPeersRepairAFlippedBit(t *testing.T) {
	said := tallyInParts(t, 6, control.Guards{VerifyEvery: 1}, -1, func(s *Session, m *tally) {
		if replica, _ := s.Replica(); replica == 1 && s.Role().Part == 1 && s.StepsDone() == 2 {
			m.params[1][0]++
		}
	})
	if !strings.Contains(said, "before step 3, rank ") || !strings.Contains(said, "had different values in p1") {
		t.Errorf("the job said:\n%s", said)
	}
}

func TestAllRolesSkipAStepThatIsNotFiniteInOne(t *testing.T) {
	said := tallyInParts(t, 5, control.Guards{OnNaN: control.OnNaNSkip}, 2, func(s *Session, m *tally) {
		m.pause = func() {}
		if replica, _ := s.Replica(); replica == 1 && s.Role().Part == 1 && s.StepsDone() == 2 {
			m.pause = func() { m.mask[0] = float32(math.NaN()) }
		}
	})
	if !strings.Contains(said, "step 3 is skipped on all ranks: the gradient of p1 on rank ") {
		t.Errorf("the job said:\n%s", said)
	}
}

// TestARoleIsKeptForANewcomer replaces the only rank that holds a role with a new rank, as happens when a host is
// drained.
func TestARoleIsKeptForANewcomer(t *testing.T) {
	collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		var m *tally
		var s *Session
		start := func() {
			m = newTally(1, nil)
			s = sessionOf(t, c, &State{Model: m, Optimizer: &chronicle{}, Rate: Constant(1), Split: 2})
		}
		start()
		must(s.recoverState())
		s.st.step, m.params[rank][0] = 5, 42
		must(s.recovery.handOver([]int{0}))
		must(s.parallel.disconnectModel(s.st))
		if rank == 1 {
			start()
		}
		must(s.recoverState())
		if held := s.st.store.Keys(); s.st.step != 5 || m.params[rank][0] != 42 || len(held) != 1 {
			t.Errorf("rank %d has %v after %d steps, and the shards %v: want 42 after 5, and one shard", rank, m.params[rank], s.st.step, held)
		}
		must(s.parallel.disconnectModel(s.st))
	})
}
