package job

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// wantRestarts checks that the job is still training and has counted n restarts.
func (p *play) wantRestarts(n int) {
	p.t.Helper()
	if p.job.phase != training || p.job.restarts != n {
		p.t.Fatalf("%d restarts in phase %d (%v), want %d and training", p.job.restarts, p.job.phase, p.job.cause, n)
	}
}

func TestRanksLostTogetherCountOnce(t *testing.T) {
	p := started(t, func(r *Rules) { r.Restarts = 2 })
	p.tell(step("0.1", 1, 50))
	p.exit("0.1", killed).tell(step("1.1", 1, 51)) // a delayed report
	p.exit("1.1", killed).exit("2.1", killed).wantRestarts(1)

	// The job rolls back to a checkpoint. Repeating an earlier step also ends the failure event.
	p.register("0.2", "1.2", "2.2").wait(time.Second).tell(step("0.2", 2, 41))
	p.exit("0.2", killed).wantRestarts(2)
	p.exit("1.2", killed).wantRestarts(2)
	p.wait(time.Second).register("0.3", "1.3").tell(step("2.2", 3, 42))
	p.exit("2.2", killed)
	if p.job.cause == nil {
		t.Error("a third event has not ended a job with 2 restarts")
	}
}

func TestRanksThatPauseTogetherCountOnce(t *testing.T) {
	p := newPlay(t, func(r *Rules) { r.NP, r.Restarts = 6, 1 })
	p.register("0.1", "1.1", "2.1", "3.1", "4.1", "5.1").tell(step("0.1", 1, 50))
	for slot := 2; slot < 6; slot++ { // each stall is detected in a different generation
		p.tell(Stalled{member: memberID(slot, 1), why: silentFor(4 * time.Second), silent: true})
		p.exit(memberID(slot, 1), killed).register(memberID(slot, 2)).wait(4 * time.Second).wantRestarts(1)
	}
}

func TestACrashLoopUsesUpItsRestarts(t *testing.T) {
	p := started(t, nil)
	for n := 1; n <= 4; n++ {
		p.wantRestarts(n - 1)
		for slot := range 3 {
			p.exit(memberID(slot, n), killed)
		}
		p.wait(time.Second).register(memberID(0, n+1), memberID(1, n+1), memberID(2, n+1))
	}
	p.wantCause(137, control.KindSignal, "SIGKILL")
}

func TestADeathAfterARecoveryCountsBeforeItsStepIsReported(t *testing.T) {
	p := started(t, nil).exit("2.1", killed).wait(time.Second).register("2.2").exit("0.1", killed)
	if p.job.restarts != 2 {
		t.Errorf("%d restarts, want 2: %q", p.job.restarts, p.did)
	}
}

func TestTheDefaultRestartLimitGrowsWithTheJob(t *testing.T) {
	for _, c := range []struct {
		np, want int
		more     bool
	}{{127, 3, true}, {512, 7, true}, {512, 3, false}} {
		p := newPlay(t, func(r *Rules) { r.NP, r.MoreRestarts = c.np, c.more })
		for slot := range c.np {
			p.register(memberID(slot, 1))
		}
		for slot := 0; p.job.cause == nil; slot++ {
			p.wait(time.Second).tell(step("100.1", p.job.gen.ID, slot+1))
			p.exit(memberID(slot, 1), killed).wait(time.Second).register(memberID(slot, 2))
		}
		if p.job.restarts != c.want {
			t.Errorf("%d ranks, MoreRestarts %v: the job failed after %d restarts, want %d", c.np, c.more, p.job.restarts, c.want)
		}
	}
}
