package worker

import (
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// divided returns a schedule with tensor parallelism, and in two of three cases with sharding along the data axis.
// Each shard is on at least two ranks, and ranks are lost one at a time.
func divided(seed uint64, parts, ranks int) schedule {
	s := newSchedule(seed)
	s.parts, s.ranks, s.hosts = parts, ranks, []int{1, 99}[seed%2]
	s.rule = []mesh.Rule{mesh.Replicate, mesh.ShardOptimizer, mesh.ShardParameters}[seed%3]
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

// TestShardedMeshOutlivesAnySchedule simulates rank deaths, broken connections, unresponsive ranks, resizes and stops.
func TestShardedMeshOutlivesAnySchedule(t *testing.T) {
	testsize.Long(t)
	var all tallies
	n := (seedCount() + 3) / 4
	for k := range n {
		s := divided(*seedFrom+4e6+uint64(k), 2+k/2%2, 3+k%5)
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", n, all)
	if n >= 40 && (all.lost < n/4 || all.planned < n/20) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestShardedParametersOutliveAnyRank kills one rank or host at a time. In half of the schedules this happens just
// as the first rank has applied a step, so that the other ranks must apply it in the next generation.
func TestShardedParametersOutliveAnyRank(t *testing.T) {
	testsize.Long(t)
	var all tallies
	n := seedCount() / 4
	for k := range n {
		s := newSchedule(*seedFrom + 4e6 + uint64(k))
		s.rule, s.ranks = mesh.ShardParameters, 2+k%5
		for i := range s.disturbances {
			s.disturbances[i].calm = true
		}
		if k%2 == 0 {
			s.disturbances, s.ambush, s.ranks, s.raid = nil, 1+k%7, 3+k%4, k%4 == 0
		}
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", n, all)
	if n >= 100 && (all.lost < n/2 || all.caught < n/10 || all.planned < n/20) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
	if all.torn > 0 {
		t.Errorf("%d ranks were left with nothing to go on from", all.torn)
	}
}

// TestShardedParametersAreWholeOrLost runs arbitrary schedules. A job may restart from the beginning, but never
// continues from a mixture of states.
func TestShardedParametersAreWholeOrLost(t *testing.T) {
	for k := range seedCount() / 16 {
		s := newSchedule(*seedFrom + 5e6 + uint64(k))
		s.rule, s.loses = mesh.ShardParameters, true
		synctest.Test(t, func(t *testing.T) { s.play(t) })
	}
}
