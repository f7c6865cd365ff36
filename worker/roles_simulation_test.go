package worker

import (
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// Take keeps only the parameters of one tensor-parallel shard, and leaves the other parameters empty. All ranks
// start with the same values.
func (m *tally) Take(r Role) error {
	*m = *newTally(1, m.pause)
	for i := range m.params {
		m.role = r
		if !m.has(i) {
			m.params[i], m.grads[i] = nil, nil
		}
	}
	return nil
}

func (m *tally) has(param int) bool { return m.role.Parts == 0 || param%m.role.Parts == m.role.Part }

func (m *tally) Cuts() (cuts []Cut) {
	for i, n := range tallySizes {
		cuts = append(cuts, Cut{Whole: []int{n}, To: len(m.params[i])})
	}
	return cuts
}

func (m *tally) SumParts(func([]float32) error) {}

// divided returns a schedule with tensor parallelism. Each shard is on at least two ranks, and ranks are lost one
// at a time.
func divided(seed uint64, parts, ranks int) schedule {
	s := newSchedule(seed)
	s.sharded, s.parts, s.ranks, s.hosts = false, parts, ranks, []int{1, 99}[seed%2]
	for i := range s.disturbances {
		e := &s.disturbances[i]
		e.calm = true
		if e.what == "resize" {
			e.n += parts - 1
		}
	}
	return s
}

// TestEveryRoleIsLostAtEveryStep kills each rank just as the first rank has applied a step. The other ranks may or
// may not have applied it. Each role is backed up on a data-parallel peer, on a spare, or by State.SecondCopy.
func TestEveryRoleIsLostAtEveryStep(t *testing.T) {
	testsize.Long(t)
	const steps = 4
	var all tallies
	for _, x := range []struct{ parts, ranks int }{{2, 4}, {2, 3}, {3, 3}, {2, 7}} {
		for step := range steps {
			for victim := range x.ranks {
				s := divided(uint64(2*(x.ranks*step+victim)+step%2), x.parts, x.ranks)
				s.sampler = Sampler{Samples: 8 * steps, Batch: 8, Epochs: 1, Seed: s.seed}
				s.disturbances, s.ambush, s.raid = nil, 1+step, victim%2 == 1
				synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
			}
		}
	}
	t.Logf("%+v", all)
	if all.lost < 17*steps || all.caught == 0 || all.redone == 0 {
		t.Errorf("want a loss in each job, steps that were rolled forward, and steps that were done again: %+v", all)
	}
}

// TestRolesOutliveAnySchedule simulates rank deaths, broken connections, unresponsive ranks, resizes and stops.
func TestRolesOutliveAnySchedule(t *testing.T) {
	testsize.Long(t)
	var all tallies
	n := (seedCount() + 9) / 10
	for k := range n {
		s := divided(*seedFrom+4e6+uint64(k), 2+k/2%2, 3+k%5)
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", n, all)
	if n >= 40 && (all.lost < n/4 || all.planned < n/20) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}
