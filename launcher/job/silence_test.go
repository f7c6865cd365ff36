package job

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

func defaultTimeouts(r *Rules) { r.Stall, r.HostTimeout = 5*time.Second, time.Minute }

func TestSilentHostIsGivenUpByCost(t *testing.T) {
	shrinks := func(r *Rules) { r.MinNP, r.MaxNP, r.Capacity, r.HostsReturn = 2, 3, []int{1, 1, 1}, true }
	for name, c := range map[string]struct {
		change              func(*Rules)
		onlyCopy            bool
		unreachable, paused time.Duration
	}{
		"fixed size":                 {func(*Rules) {}, false, time.Minute, time.Minute},
		"only copy":                  {func(*Rules) {}, true, time.Minute, 10 * time.Minute},
		"gang":                       {func(r *Rules) { r.Gang = true }, false, time.Minute, 10 * time.Minute},
		"elastic":                    {shrinks, false, outageNoticed, pauseNoticed},
		"elastic, only copy":         {shrinks, true, time.Minute, 10 * time.Minute},
		"elastic at its minimum":     {func(r *Rules) { shrinks(r); r.MinNP = 3 }, false, time.Minute, time.Minute},
		"elastic without new agents": {func(r *Rules) { shrinks(r); r.HostsReturn = false }, false, time.Minute, time.Minute},
		"short timeout":              {func(r *Rules) { r.HostTimeout = 3 * time.Second }, false, 3 * time.Second, 3 * time.Second},
	} {
		for noticed, want := range map[time.Duration]time.Duration{outageNoticed: c.unreachable, pauseNoticed: c.paused} {
			p := newPlay(t, func(r *Rules) {
				r.Sites, r.Placed, r.Capacity = []string{"h1", "h2", "h3"}, []int{0, 1, 2}, []int{2, 2, 2}
				defaultTimeouts(r)
				c.change(r)
			})
			if !p.job.Gang {
				p.register("0.1", "1.1", "2.1")
			}
			if c.onlyCopy {
				p.holding(2, []int{0}, []int{0}, []int{1})
			}
			began := p.now
			p.wait(noticed).tell(HostPaused{Host: "h3", Unreachable: noticed == outageNoticed})
			for p.job.Uses("h3") && p.now.Sub(began) < time.Hour {
				p.wait(500 * time.Millisecond)
			}
			if took := p.now.Sub(began); took != want {
				t.Errorf("%s, noticed after %v: given up after %v, want %v", name, noticed, took, want)
			}
		}
	}
}

func TestEvidenceEndsTheWaitForAHost(t *testing.T) {
	p := threeHosts(t, defaultTimeouts).tell(HostPaused{Host: "h3", Unreachable: true})
	p.wait(time.Second).want("note host h3 is unreachable: waiting for an answer for up to 1m0s (see --host-timeout)")
	p.tell(HostLost{"h3", "its agent has exited"})
	p.want("note host h3 was lost: its agent has exited: starting its 1 rank on other hosts (restart 1 of 3)", "start 2.2")
}

// Ranks behind a partition keep training until their own timeout, even if the job gives up their host sooner.
func TestFenceCoversTheRanksWaitForTheLauncher(t *testing.T) {
	p := threeHosts(t, func(r *Rules) { defaultTimeouts(r); r.Placed = []int{2, 2, 2} })
	began := p.now
	p.wait(outageNoticed).tell(HostPaused{Host: "h3", Unreachable: true}, HostLost{"h3", "ssh was killed"})
	if got, want := p.job.fenced.Sub(began), time.Minute+control.LeaseWithin; got != want {
		t.Errorf("fenced for %v, want %v", got, want)
	}
}

func TestBrokenLinkCostsAHostAfterTheTimeout(t *testing.T) {
	p := threeHosts(t, defaultTimeouts)
	began := p.now
	for p.cut(1, "1.1", "2.1"); p.job.Uses("h3") && p.now.Sub(began) < time.Hour; {
		p.wait(10*time.Second).cut(p.job.gen.ID, "1.1", "2.1")
	}
	if took := p.now.Sub(began); took != time.Minute || p.job.cause != nil {
		t.Errorf("given up after %v, want 1m0s: %q", took, p.did)
	}
}

func TestSilentRankIsKilledSoonOnlyIfStopped(t *testing.T) {
	for name, c := range map[string]struct {
		stopped  bool
		restarts int
		want     time.Duration
	}{
		"stopped by a signal":        {true, 3, 4 * time.Second},
		"starved of CPU":             {false, 3, time.Minute},
		"stopped, without a restart": {true, 0, time.Minute},
	} {
		p, s := started(t, func(r *Rules) { defaultTimeouts(r); r.Restarts = c.restarts }), NewStalls(5*time.Second)
		if c.stopped {
			p.tell(Frozen{"2.1", 4713})
		}
		began := p.now
		for !slices.Contains(p.did, "SIGKILL 2.1") && p.now.Sub(began) < time.Hour {
			waits := life{0, control.Waits, p.wait(time.Second).now.Sub(began)}
			p.look(s, map[string]life{"0.1": waits, "1.1": waits})
		}
		warnings := strings.Count(strings.Join(p.did, "\n"), waitingNote)
		if took := p.now.Sub(began); took != c.want || (warnings == 1) != (c.want == time.Minute) {
			t.Errorf("%s: killed after %v, want %v: %q", name, took, c.want, p.did)
		}
	}
}
