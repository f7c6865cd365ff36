package job

import (
	"strings"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func step(member string, generation uint64, n int) Event {
	return Reported{control.Report{Member: member, Generation: generation, Step: n}}
}

// fallen makes a candidate exit and registers its replacement.
func (p *play) fallen(generation uint64, member, next string, e Ending) {
	p.exit(member, e)
	p.wait(longestPause)
	if p.job.phase == training {
		p.register(next)
		if p.job.gen.ID != generation+1 {
			p.t.Fatalf("generation %d after that of %s, want %d", p.job.gen.ID, next, generation+1)
		}
	}
}

// Unrelated kills that are far apart do not add up to the restart limit.
func TestRestartsAreForgiven(t *testing.T) {
	p := started(t, nil)
	for k := range 8 {
		p.tell(step("0.1", uint64(k+1), 100*k+1))
		p.now = p.now.Add(steadyFor)
		p.fallen(uint64(k+1), memberID(1, k+1), memberID(1, k+2), killed)
	}
	if p.job.cause != nil {
		t.Fatalf("it ended: %v", p.job.cause)
	}
	for k := 8; k < 11 && p.job.cause == nil; k++ { // kills in quick succession do add up
		p.fallen(uint64(k+1), memberID(1, k+1), memberID(1, k+2), killed)
	}
	p.exit("0.1", killed).exit("2.1", killed)
	if v := p.verdict(); v.OK || v.Restarts != 10 {
		t.Errorf("verdict %+v, want it to end with the fourth in a row, after 10 restarts", v)
	}
}

// If a program that reports no steps fails occasionally, only --restarts limits the number of failures.
func TestFailuresWithoutStepsAreForgottenToo(t *testing.T) {
	p := started(t, func(r *Rules) { r.Restarts = 6 })
	for k := range 6 {
		p.now = p.now.Add(steadyFor)
		p.fallen(uint64(k+1), memberID(1, k+1), memberID(1, k+2), Ending{Status: 3})
	}
	if p.job.cause != nil {
		t.Fatalf("it ended: %v", p.job.cause)
	}
	p.now = p.now.Add(steadyFor)
	p.exit("1.7", Ending{Status: 3})
	if p.job.cause == nil || p.job.cause.Times != 0 {
		t.Errorf("cause %v, want the seventh failure", p.job.cause)
	}
}

func TestWhatFailsAtOneStepIsNotStartedForEver(t *testing.T) {
	three := Ending{Status: 3}
	many := func(r *Rules) { r.Restarts = 100 }
	t.Run("three times in a row", func(t *testing.T) {
		p := started(t, many)
		p.tell(step("0.1", 1, 119))
		p.exit("1.1", three)
		p.tell(step("0.1", 1, 120)) // a delayed report
		p.register("1.2")
		p.fallen(2, "2.1", "2.2", three) // the rank that gets the bad sample
		p.exit("1.2", three)
		if want := "rank 1 (host h, pid 4714) failed 3 times at step 120: exited with status 3"; p.job.cause == nil || p.job.status != 3 || p.job.cause.String() != want {
			t.Errorf("status %d: %v, want %q", p.job.status, p.job.cause, want)
		}
	})
	t.Run("a step between", func(t *testing.T) {
		p := started(t, many)
		for g, members := range [][2]string{{"1.1", "1.2"}, {"1.2", "1.3"}, {"1.3", "1.4"}, {"1.4", "1.5"}} {
			p.tell(step("0.1", uint64(g+1), 10+g))
			p.fallen(uint64(g+1), members[0], members[1], three)
		}
		if p.job.cause != nil {
			t.Errorf("it ended: %v", p.job.cause)
		}
	})
	t.Run("all at once count once", func(t *testing.T) {
		p := started(t, many)
		p.exit("0.1", three).exit("1.1", three).exit("2.1", three)
		p.register("0.2", "1.2", "2.2")
		p.exit("0.2", three).exit("1.2", three)
		if p.job.cause != nil {
			t.Fatalf("it ended: %v", p.job.cause)
		}
		p.wait(longestPause)
		p.register("0.3", "1.3")
		p.exit("2.2", Ending{Status: 134, Signal: syscall.SIGABRT})
		if want := "rank 0 (host h, pid 4716) failed 3 times before its first step: was killed by SIGABRT"; p.job.cause == nil || p.job.status != 134 || p.job.cause.String() != want {
			t.Errorf("status %d: %v, want %q", p.job.status, p.job.cause, want)
		}
	})
	t.Run("somebody kills them", func(t *testing.T) {
		p := started(t, many)
		for g, members := range [][2]string{{"1.1", "1.2"}, {"1.2", "1.3"}, {"1.3", "1.4"}, {"1.4", "1.5"}} {
			p.fallen(uint64(g+1), members[0], members[1], killed)
		}
		if p.job.cause != nil {
			t.Errorf("it ended: %v", p.job.cause)
		}
	})
	t.Run("the kernel does, for memory", func(t *testing.T) {
		p := started(t, many)
		full := Ending{Status: 137, Signal: syscall.SIGKILL, Starved: true, Limit: 200 << 20}
		p.fallen(1, "1.1", "1.2", full)
		p.fallen(2, "1.2", "1.3", full)
		p.exit("1.3", full)
		if c := p.job.cause; c == nil || p.job.status != 137 || c.Kind != control.KindMemory || c.Times != 3 {
			t.Errorf("status %d: %v, want 137 after 3 times", p.job.status, c)
		}
	})
	t.Run("before it has joined", func(t *testing.T) {
		p := newPlay(t, many)
		p.tell(Registered{rendezvous.Member{ID: "0.1", Host: "h", Addr: "a"}})
		p.exit("1.1", three).exit("2.1", three)
		p.wait(longestPause)
		p.exit("1.2", three)
		if p.job.cause != nil {
			t.Fatalf("it ended: %v", p.job.cause)
		}
		p.wait(longestPause)
		p.exit("1.3", three)
		if p.job.cause == nil || p.job.cause.Times != 3 {
			t.Errorf("cause %v, want 3 times", p.job.cause)
		}
	})
}

// The ranks exit one at a time, and each exit starts a new generation.
func TestRanksThatHangTogetherFailOnce(t *testing.T) {
	p := newPlay(t, func(r *Rules) { r.NP, r.Spares, r.Restarts = 4, 3, 100 })
	p.register("0.1", "1.1", "2.1", "3.1", "4.1", "5.1", "6.1").tell(step("0.1", 1, 7))
	hung := []string{"1.1", "2.1", "3.1"}
	for _, m := range hung {
		p.tell(Stalled{member: m, why: "is silent", silent: true})
	}
	for _, m := range hung {
		p.exit(m, killed)
	}
	if p.job.cause != nil || p.job.gen.ID != 4 {
		t.Errorf("generation %d, cause %v: want it to go on in generation 4", p.job.gen.ID, p.job.cause)
	}
}

// A rank that would run out of memory again is not restarted.
func TestOutOfMemoryWithAdviceEndsTheJobAtOnce(t *testing.T) {
	for _, end := range []Ending{{Status: 137, Signal: syscall.SIGKILL, Starved: true, Limit: 200 << 20}, {Status: statusGoFatal}} {
		p := started(t, func(r *Rules) { r.MemoryAdvice = "use fewer bins" })
		p.tell(Exited{"1.1", end})
		p.tell(Drained{"1.1", Tail{Panic: "fatal error: runtime: out of memory"}})
		p.exit("0.1", killed).exit("2.1", killed)
		if v := p.verdict(); v.Restarts != 0 || v.Cause == nil || v.Cause.Kind != control.KindMemory || !strings.HasSuffix(v.Cause.Detail, ": use fewer bins") {
			t.Errorf("after %+v: verdict %+v with the cause %v, want the advice and no restart", end, v, v.Cause)
		}
	}
}

func TestRepeatedErrorSaysFailedOnce(t *testing.T) {
	got := Cause{Host: "h", Times: 3, Step: 7, Detail: "failed: GPU lost"}.String()
	if want := "rank 0 (host h) failed 3 times at step 7: GPU lost"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
