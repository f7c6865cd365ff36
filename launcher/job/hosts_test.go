package job

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// twoHosts places the first two ranks on h2 and the third on h, the launcher's host.
func twoHosts(r *Rules) {
	r.Sites, r.Placed, r.Capacity = []string{"h2", "h"}, []int{0, 0, 1}, []int{2, 2}
}

func TestALostHostsRanksMoveToAnother(t *testing.T) {
	p := started(t, twoHosts)
	p.tell(Reported{control.Report{Member: "1.1", Step: 120}})
	p.tell(HostLost{"h2", "it doesn't answer any more"})
	p.want(
		"note host h2 was lost: it doesn't answer any more: starting its 2 ranks on other hosts (restart 1 of 3)",
		"start 0.2", "start 1.2",
	)
	for _, m := range []string{"0.2", "1.2"} {
		if host := p.job.members[m].host; host != "h" {
			t.Errorf("member %s is on %s, want h", m, host)
		}
	}
	p.register("0.2", "1.2")
	if p.did[0] != "commit 2: 2.1 0.2 1.2" {
		t.Fatalf("decided %q", p.did)
	}
	p.did = nil
	p.tell(HostLost{"h2", "its agent has ended"}).want() // already known
	p.exit("0.1", killed).want()                         // also already known
	p.finish(2, "2.1", "0.2", "1.2").want("commit 3: 2.1 0.2 1.2 done")
	p.exit("2.1", well).exit("0.2", well).exit("1.2", well)
	if v := p.verdict(); !v.OK || v.Restarts != 1 {
		t.Errorf("verdict %+v", v)
	}
}

func TestALostHostEndsTheJob(t *testing.T) {
	for name, x := range map[string]struct {
		rules  func(*Rules)
		lost   []string
		status int
		text   string
	}{
		"when no restart is left":  {func(r *Rules) { twoHosts(r); r.Restarts = 0 }, []string{"h2"}, control.StatusNoHost, "was lost with its host: gone at step 7"},
		"when it was the last one": {twoHosts, []string{"h2", "h"}, control.StatusNoHost, "no host is left: h was lost: gone at step 7"},
	} {
		t.Run(name, func(t *testing.T) {
			p := started(t, x.rules)
			p.tell(Reported{control.Report{Member: "1.1", Step: 7}})
			for _, host := range x.lost {
				p.tell(HostLost{host, "gone"})
			}
			for _, m := range []string{"0.1", "1.1", "2.1", "0.2", "1.2"} {
				if p.job.members[m] != nil {
					p.exit(m, killed)
				}
			}
			p.wantCause(x.status, control.KindHost, x.text)
		})
	}
}

// The lost host's ranks may not have completed their work after worker.Run.
func TestAHostThatIsLostBeforeItsRanksExitFailsTheJob(t *testing.T) {
	p := started(t, twoHosts)
	p.finish(1, "0.1", "1.1", "2.1").want("commit 2: 0.1 1.1 2.1 done")
	p.tell(HostLost{"h2", "gone"})
	p.exit("2.1", well)
	p.wantCause(control.StatusNoHost, control.KindHost, "was lost with its host")
}

func TestAHostThatIsLostAfterItsRanksExitIsNoFailure(t *testing.T) {
	p := started(t, twoHosts)
	p.finish(1, "0.1", "1.1", "2.1").exit("0.1", well).exit("1.1", well)
	p.tell(HostLost{"h2", "gone"}).exit("2.1", well)
	if v := p.verdict(); !v.OK {
		t.Errorf("verdict %+v: all ranks had finished", v)
	}
}

func TestAGangThatLostAHostStartsAnewOnTheOthers(t *testing.T) {
	p := newPlay(t, func(r *Rules) { twoHosts(r); r.Source, r.Gang, r.GangRestarts = false, true, true })
	p.want("start 0.1", "start 1.1", "start 2.1")
	p.tell(HostLost{"h2", "gone"})
	p.exit("2.1", killed)
	moved := func(rank int) string {
		return fmt.Sprintf("note restarting rank %d on host h instead of h2, so that host has one more local rank\n", rank)
	}
	if said := strings.Join(p.did, "\n"); !strings.HasSuffix(said, moved(0)+moved(1)+"start 0.2\nstart 1.2\nstart 2.2") {
		t.Fatalf("decided\n%s", said)
	}
	for _, c := range p.job.candidates() {
		if c.host != "h" {
			t.Errorf("member %s is on %s, want h", c.member, c.host)
		}
	}
}

func TestPlaces(t *testing.T) {
	j := New(Rules{NP: 5, Host: "a", Sites: []string{"a", "b"}, Placed: []int{0, 0, 0, 1, 1}, Capacity: []int{3, 2}}, time.Unix(1000, 0))
	for slot, want := range []Place{
		{"a", 0, 3, 0, 2, "a", 5}, {"a", 1, 3, 0, 2, "a", 5}, {"a", 2, 3, 0, 2, "a", 5}, {"b", 0, 2, 1, 2, "a", 5}, {"b", 1, 2, 1, 2, "a", 5},
	} {
		if got := j.places()[slot]; got != want {
			t.Errorf("slot %d: %+v, want %+v", slot, got, want)
		}
	}
}

// An isolated host may keep training for a while, so no replacement starts until its ranks' leases have expired.
func TestNobodyBeginsWhileAGenerationMayStillTrain(t *testing.T) {
	p := started(t, func(r *Rules) { r.Sites, r.Placed, r.Capacity = []string{"h2", "h"}, []int{0, 0, 0}, []int{3, 3} })
	p.tell(HostLost{"h2", "gone"}).want(
		"note host h2 was lost: gone: starting its 3 ranks on other hosts (restart 1 of 3)",
		"note no rank with the job's state is reachable: waiting 16s for any survivors to exit, then resuming from the newest checkpoint",
	)
	p.wait(control.LeaseWithin - time.Millisecond).want()
	p.wait(time.Millisecond).want("start 0.2", "start 1.2", "start 2.2")
	p.register("0.2", "1.2", "2.2")
	if p.job.gen.ID != 2 || p.job.gen.Planned {
		t.Errorf("generation %+v; decided %q", p.job.gen, p.did)
	}
}
