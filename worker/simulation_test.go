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

	"github.com/gorun-ml/gorun/internal/testsize"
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

// schedule is a simulated job and what happens to it. It follows from its seed alone; which
// of two goroutines goes first that are ready in the same instant does not.
type schedule struct {
	seed          uint64
	ranks, hosts  int
	elastic       bool
	window        bool   // ranks of a host reach each other's memory
	algorithm     string // choosing one takes longer than all else
	sampler       Sampler
	compute       time.Duration // of a part of the backward pass, at most; so are the others
	frame, letter time.Duration
	startup       time.Duration
	patience      time.Duration // until a rank that is cut off is taken for dead
	settle        time.Duration
	reading       time.Duration // of a sample, at most, where samples are read ahead
	sharded       bool          // each rank has a part of the optimizer's memory
	scattered     bool          // and of the parameters
	least         int           // where there are as many ranks
	loses         bool          // it may lose both copies of a part, and begins anew then
	parts         int           // State.Split, with second copies
	ambush        int           // when the first rank has applied so many steps, it or another is killed
	raid          bool          // and one more when the first rank is ready to go on
	disturbances  []disturbance
	began         time.Time
}

// disturbance is one thing that goes wrong, or is asked for.
type disturbance struct {
	what   string
	after  time.Duration // the one before it or, if it follows, the next generation's commit
	follow bool
	calm   bool          // it waits until a step was applied by all that should be there
	n      int           // which rank, or how many ranks
	length time.Duration // that it lasts
}

// tookAtMost bounds a job of a schedule, in simulated time, once nothing disturbs it any
// more: ranks that lost their peers wait for 2 minutes, and may do so once each generation.
const tookAtMost = 10 * time.Minute

func newSchedule(seed uint64) schedule {
	r := rand.New(rand.NewPCG(seed, 42))
	upTo := func(d time.Duration) time.Duration { return time.Duration(1 + r.Int64N(int64(d))) }
	s := schedule{
		seed: seed, ranks: 1 + r.IntN(5), hosts: 1 + r.IntN(4), elastic: r.IntN(3) == 0, window: r.IntN(8) == 0, algorithm: []string{"ring", "ring", "tree", "halving-doubling"}[r.IntN(4)],
		// Weights of steps are powers of two, so that averages are exact.
		sampler: Sampler{Samples: 8*(1+r.IntN(4)) + []int{0, 1, 2, 4}[r.IntN(4)], Batch: 8, Epochs: 1 + r.IntN(4), Seed: seed},
		compute: upTo(5 * time.Millisecond), frame: upTo(3 * time.Millisecond), letter: upTo(30 * time.Millisecond),
		startup: upTo(100 * time.Millisecond), patience: upTo(200 * time.Millisecond), settle: upTo(30 * time.Millisecond),
		sharded: seed%4 == 3, least: 99, // which nobody must notice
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

// draw is a random part of most, the same whenever the n-th one is asked for.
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

// play runs the job of a schedule to its end, in a synctest bubble.
func (s schedule) play(t *testing.T) tallies {
	s.began = time.Now()
	d := newSimulatedLauncher(t, s)
	defer func() {
		if t.Failed() {
			t.Logf("go test ./worker -run 'TestSimulatedJobs$' -seeds 1 -seed %d\n%v", s.seed, s)
		}
	}()
	d.mu.Lock()
	d.decide()
	d.mu.Unlock()
	for _, e := range s.disturbances {
		if e.follow {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, _ = d.store.Watch(ctx, d.store.Current().ID) // or none comes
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
			d.decide() // newcomers may have settled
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

// TestSimulatedJobs plays random schedules of deaths, broken connections, silences, resizes and
// stops against the loop of Run, with the real rendezvous, collectives and an in-process
// fabric whose frames take their time. What must hold is in book_test.go; goroutines that
// are left, or that wait for each other, end the bubble with an error.
//
// It has found what is mended now: ranks that went on with a mixture of two states after the
// sender of the newest was killed (seed 23), a rank that, alone in its generation, went on
// after it had heard of a later one (seed 677), and newcomers that began anew, but with samples
// of where a lost state had been (seed 10058946). What it finds, of faults put in by hand:
//
//	apply a step before the control word has come       seed 11
//	go on in a session that another generation follows  seed 0
//	wait for another rank where one was replaced        seed 5
//	take the oldest state in the place of the newest    seed 316 or 348
//	go on after a step that a planned change follows    seed 29
func TestSimulatedJobs(t *testing.T) {
	var all tallies
	for k := range seedCount() {
		s := newSchedule(*seedFrom + uint64(k))
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", seedCount(), all)
	if seedCount() >= 100 && all.dull(seedCount()) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestResizesWaitForLongSteps has a job grow or shrink in the midst of a step that takes minutes:
// it is not done twice.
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

// TestSchedulesThatFailed plays those anew that aren't among the first.
func TestSchedulesThatFailed(t *testing.T) {
	for _, seed := range []uint64{677, 10058946, 31000158, 31015418, 40015059, 40047107} {
		synctest.Test(t, func(t *testing.T) { newSchedule(seed).play(t) })
	}
}

// TestAllWhoHaveTheStateAreLost has a rank join two others, which die while it receives what they
// have. Whatever it has by then, the job begins anew from the initial values of one process.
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

// TestAShardedStateOutlivesAnyRank plays schedules in which ranks share what the optimizer keeps,
// and are lost one at a time. In half of them that is in the very moment in which the first rank has
// applied a step, and in a quarter again when the first is ready to do the next.
func TestAShardedStateOutlivesAnyRank(t *testing.T) {
	testsize.Long(t)
	var all tallies
	for k := range seedCount() {
		s := newSchedule(*seedFrom + 2e6 + uint64(k))
		s.sharded, s.least, s.ranks = true, 3+k/3%2, 2+k%5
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

// TestAShardedStateIsWholeOrLost plays any schedules: now and then all is lost, and the job begins
// anew, but never from a mixture.
func TestAShardedStateIsWholeOrLost(t *testing.T) {
	testsize.Long(t)
	var all tallies
	for k := range (seedCount() + 1) / 2 {
		s := newSchedule(*seedFrom + 3e6 + uint64(k))
		s.sharded, s.least, s.loses = true, 3, true
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", seedCount(), all)
	if seedCount() >= 100 && all.dull(seedCount()/2) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
}

// TestSimulatedJobsReadAhead plays schedules whose ranks read ahead what then, as often as not,
// is another rank's: each step must still consume its own samples.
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
