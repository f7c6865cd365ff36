package worker

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

var (
	seeds    = flag.Int("seeds", 0, "number of fault schedules to simulate (default 400, or 100 in a small run)")
	seedFrom = flag.Uint64("seed", 0, "the first of them")
)

func seedCount() int { return cmp.Or(*seeds, few(400)) }

// few returns n, or a quarter of n in a small test run.
func few(n int) int {
	if testsize.Small() {
		return n / 4
	}
	return n
}

// A schedule describes a simulated job and the faults that it suffers. It is determined by its seed alone. The
// order in which goroutines run when they are ready at the same instant is not deterministic.
type schedule struct {
	seed          uint64
	entry         entryPoint
	ranks, hosts  int
	elastic       bool
	window        bool   // ranks on a host can access each other's memory
	algorithm     string // fixed, because selecting one would dominate the run time
	sampler       Sampler
	compute       time.Duration // maximum time for one part of the backward pass; the next three are also maximums
	frame, letter time.Duration
	startup       time.Duration
	patience      time.Duration // time until an unreachable rank is presumed dead
	settle        time.Duration
	reading       time.Duration // maximum time to read a sample, if samples are prefetched
	rule          mesh.Rule     // State.ShardOptimizer or ShardParameters
	loses         bool          // the job may lose both copies of a shard, and then restarts from the beginning
	parts         int           // State.Split, with State.SecondCopy
	ambush        int           // when the first rank has applied this many steps, it or another rank is killed
	raid          bool          // kill one more rank when the first rank is ready to resume
	disturbances  []disturbance
	began         time.Time
}

// A disturbance is one fault or one request, such as a resize.
type disturbance struct {
	what   string
	after  time.Duration // delay after the previous disturbance or, if follow is set, after the next generation's commit
	follow bool
	calm   bool          // first wait until all expected ranks are applying steps
	n      int           // which rank, or how many ranks
	length time.Duration // how long the disturbance lasts
}

// tookAtMost limits the simulated time that a job may take after its last disturbance. Ranks that lost their peers
// wait for 2 minutes, and may do so once per generation.
const tookAtMost = 10 * time.Minute

func newSchedule(seed uint64) schedule {
	r := rand.New(rand.NewPCG(seed, 42))
	upTo := func(d time.Duration) time.Duration { return time.Duration(1 + r.Int64N(int64(d))) }
	s := schedule{
		seed: seed, ranks: 1 + r.IntN(5), hosts: 1 + r.IntN(4), elastic: r.IntN(3) == 0, window: r.IntN(8) == 0, algorithm: []string{"ring", "ring", "tree", "halving-doubling"}[r.IntN(4)],
		// Batch sizes are powers of two, so that averages are exact.
		sampler: Sampler{Samples: 8*(1+r.IntN(4)) + []int{0, 1, 2, 4}[r.IntN(4)], Batch: 8, Epochs: 1 + r.IntN(4), Seed: seed},
		compute: upTo(5 * time.Millisecond), frame: upTo(3 * time.Millisecond), letter: upTo(30 * time.Millisecond),
		startup: upTo(100 * time.Millisecond), patience: upTo(200 * time.Millisecond), settle: upTo(30 * time.Millisecond),
	}
	if seed%4 == 2 {
		s.sampler.ScaleBatch, s.sampler.Batch = true, 2
	}
	for range r.IntN(6) {
		e := disturbance{n: r.IntN(8), after: upTo(80 * time.Millisecond), length: upTo(time.Second)}
		if e.follow = r.IntN(3) == 0; e.follow {
			e.after = upTo(2*s.letter + 20*s.frame)
		}
		switch p := r.IntN(20); {
		case p < 9:
			e.what = "kill"
		case p < 11:
			e.what = "break"
		case p < 13:
			e.what = "cut"
		case p < 15:
			e.what = "hang"
		case p < 19:
			e.what, e.n = "resize", 1+r.IntN(6)
		default:
			e.what = "stop"
		}
		s.disturbances = append(s.disturbances, e)
	}
	return s
}

// draw returns a pseudorandom duration below most. The same arguments always give the same result.
func (s schedule) draw(most time.Duration, what string, who, n uint64) time.Duration {
	h := fnv.New64a()
	fmt.Fprint(h, s.seed, what, who, n)
	return time.Duration(rand.New(rand.NewPCG(h.Sum64(), 7)).Int64N(int64(most)))
}

func (s schedule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d ranks on %d hosts, elastic %v, window %v, %s, %+v; compute %v, frames %v, letters %v, start %v, patience %v, settle %v", s.ranks, s.hosts, s.elastic, s.window, s.algorithm, s.sampler, s.compute, s.frame, s.letter, s.startup, s.patience, s.settle)
	for _, e := range s.disturbances {
		from := "then"
		if e.follow {
			from = "next generation"
		}
		fmt.Fprintf(&b, "\n\t%s + %v: %s %d (%v)", from, e.after, e.what, e.n, e.length)
	}
	return b.String()
}

// play runs a schedule's job to completion. It must be called in a synctest bubble.
func (s schedule) play(t *testing.T) tallies {
	s.began = time.Now()
	d := newSimulatedLauncher(t, s)
	defer func() {
		if t.Failed() {
			t.Logf("go test ./worker -run 'TestSimulatedJobs$/%v' -seeds 1 -seed %d\n%v", s.entry, s.seed, s)
		}
	}()
	d.mu.Lock()
	d.decide()
	d.mu.Unlock()
	for _, e := range s.disturbances {
		if e.follow {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, _ = d.store.Watch(ctx, d.store.Current().ID) // times out if no generation follows
			cancel()
		}
		if e.calm {
			d.calm()
		}
		lapse(e.after, d.over)
		d.meddle(e)
	}
	end := time.AfterFunc(tookAtMost, d.expire)
	tick := time.NewTicker(50 * time.Millisecond)
	for over := false; !over; {
		select {
		case <-tick.C:
			d.mu.Lock()
			d.decide() // the settle time for new ranks may have passed
			d.mu.Unlock()
		case <-d.over:
			over = true
		}
	}
	tick.Stop()
	end.Stop()
	d.ranks.Wait()
	d.close()
	return d.seen
}

// TestSimulatedJobs runs random schedules of rank deaths, broken connections, unresponsive ranks, resizes and stops
// against the loop of Run. It uses the real rendezvous and collectives, over an in-process fabric that delays
// frames. The invariants are in book_test.go. Leaked or deadlocked goroutines make the synctest bubble fail.
// Each schedule runs once for each entry point: Train, Sum and EndStep.
//
// Some seeds guard against bugs that this test has found:
//   - seed 23: ranks continue with a mixture of two states after the sender of the newest state is killed
//   - seed 677: a rank that is alone in its generation continues after it has learned of a later generation
//   - seed 10058946: new ranks restart from the beginning, but with the sample position of a lost state
//
// It also detects these deliberately injected bugs:
//
//	apply a step before the control vector arrives      seed 11
//	continue a session after its generation has ended   seed 0
//	keep waiting for a rank that was replaced           seed 5
//	adopt the oldest state instead of the newest        seed 316 or 348
//	keep training past the step of a planned resize     seed 29
//	the same in Sum                                     seed 26
//	copy from a rank that has no snapshot yet           seed 5, with EndStep
func TestSimulatedJobs(t *testing.T) {
	n := seedCount()
	if *seeds == 0 && testsize.Small() {
		n = (n + 2) / 3
	}
	var all tallies
	played := 0
	for _, entry := range []entryPoint{viaTrain, viaSum, viaEndStep} {
		t.Run(entry.String(), func(t *testing.T) {
			var seen tallies
			for k := range n {
				s := newSchedule(*seedFrom + uint64(k)).via(entry)
				synctest.Test(t, func(t *testing.T) { seen.add(s.play(t)) })
			}
			t.Logf("%d schedules: %+v", n, seen)
			all.add(seen)
			played += n
		})
	}
	if played >= 100 && all.dull(played) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestResizesWaitForLongSteps grows or shrinks a job in the middle of a step that takes minutes. The step must not
// be repeated.
func TestResizesWaitForLongSteps(t *testing.T) {
	for _, np := range []int{1, 3} {
		s := newSchedule(0)
		s.ranks, s.elastic, s.window, s.sampler = 2, false, false, Sampler{Samples: 64, Batch: 8, Epochs: 2}
		s.disturbances = []disturbance{{what: "hang", after: 10 * time.Millisecond, length: 5 * time.Minute}, {what: "resize", after: time.Second, n: np}}
		synctest.Test(t, func(t *testing.T) {
			if seen := s.play(t); seen.planned != 1 || seen.failed+seen.redone > 0 {
				t.Errorf("from 2 ranks to %d: %+v; want a planned generation and no step done again", np, seen)
			}
		})
	}
}

// TestSchedulesThatFailed replays seeds that once failed and that are outside the default range.
func TestSchedulesThatFailed(t *testing.T) {
	for _, seed := range []uint64{677, 10058946, 31000158, 31015418, 40015059, 40047107} {
		synctest.Test(t, func(t *testing.T) { newSchedule(seed).play(t) })
	}
}

// TestAllWhoHaveTheStateAreLost adds a rank to a job with two ranks, and kills both while the new rank receives
// their state. However much it has received, the job must restart from the initial values of a single process.
func TestAllWhoHaveTheStateAreLost(t *testing.T) {
	testsize.Long(t)
	var all tallies
	for seed := range uint64(few(100)) {
		s := newSchedule(seed)
		s.ranks, s.elastic, s.window, s.settle, s.sampler = 2, true, false, 0, Sampler{Samples: 64, Batch: 8, Epochs: 8}
		s.disturbances = []disturbance{
			{what: "resize", after: 50 * time.Millisecond, n: 3},
			{what: "kill", after: s.letter + time.Duration(seed%20)*s.frame, follow: true, n: 0},
			{what: "kill", n: 1},
		}
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	if all.torn == 0 {
		t.Errorf("no process was left with a part of a state: %+v", all)
	}
	t.Logf("%+v", all)
}

// TestAShardedStateOutlivesAnyRank runs schedules with optimizer sharding in which ranks are lost one at a time. In
// half of the schedules, a rank is lost just as the first rank has applied a step. In a quarter, another is lost
// when the first rank is ready for the next step.
func TestAShardedStateOutlivesAnyRank(t *testing.T) {
	testsize.Long(t)
	var all tallies
	for k := range seedCount() {
		s := newSchedule(*seedFrom + 2e6 + uint64(k))
		s.rule, s.ranks = mesh.ShardOptimizer, 2+k%5
		for i := range s.disturbances {
			s.disturbances[i].calm = true
		}
		if k%2 == 0 {
			s.disturbances, s.ambush, s.ranks = nil, 1+k%7, 3+k%4
			s.raid = k%4 == 0
		}
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", seedCount(), all)
	if seedCount() >= 100 && (all.lost < seedCount()/2 || all.redone < seedCount()/50 || all.caught < seedCount()/10 || all.planned < seedCount()/20) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
	if all.torn > 0 {
		t.Errorf("%d ranks were left with nothing to go on from", all.torn)
	}
}

// TestAShardedStateIsWholeOrLost runs arbitrary schedules. Occasionally the state is lost and the job restarts from
// the beginning, but it never continues from a mixture of states.
func TestAShardedStateIsWholeOrLost(t *testing.T) {
	testsize.Long(t)
	var all tallies
	for k := range (seedCount() + 1) / 2 {
		s := newSchedule(*seedFrom + 3e6 + uint64(k))
		s.rule, s.loses = mesh.ShardOptimizer, true
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", seedCount(), all)
	if seedCount() >= 100 && all.dull(seedCount()/2) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestSimulatedJobsReadAhead runs schedules with prefetching. After a generation change, prefetched samples often
// belong to another rank, but each step must still consume the right samples.
func TestSimulatedJobsReadAhead(t *testing.T) {
	for k := range (seedCount() + 3) / 4 {
		s := newSchedule(*seedFrom + 1e6 + uint64(k))
		s.reading = 2 * s.compute
		synctest.Test(t, func(t *testing.T) { s.play(t) })
	}
}

func (a *tallies) add(b tallies) {
	a.generations += b.generations
	a.planned += b.planned
	a.lost += b.lost
	a.fenced += b.fenced
	a.released += b.released
	a.failed += b.failed
	a.redone += b.redone
	a.torn += b.torn
	a.caught += b.caught
	a.stopped += b.stopped
	a.finished += b.finished
}

func (a tallies) dull(n int) bool {
	return a.generations < 2*n || a.planned < n/20 || a.lost < n/2 || a.released < n/20 || a.redone < n/20 || a.stopped < n/50 || a.finished < n
}
