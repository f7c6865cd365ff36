package job

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func warmGang(t *testing.T) *play {
	return startedGang(t, func(r *Rules) { r.Spares, r.Warm = 1, true }).tell(Launched{"0.1", false}, Launched{"1.1", false}).want()
}

func TestWarmRestartIsReported(t *testing.T) {
	restarted := func() *play {
		killed := Ending{Status: 137, Signal: syscall.SIGKILL}
		p := warmGang(t).exit("1.1", killed).exit("0.1", killed)
		p.did = nil
		return p
	}
	restarted().tell(Launched{"1.2", true}).want().tell(Launched{"0.2", false}).want("note restarted 1 of 2 ranks from warm processes")
	if p := restarted().tell(Launched{"0.2", false}, Launched{"1.2", false}); len(p.did) != 1 || !strings.Contains(p.did[0], "no warm process") {
		t.Errorf("got %q, want a note that no process was warm", p.did)
	}
}

func TestSparesAloneDoNotRetryAnException(t *testing.T) {
	warmGang(t).raises("1.1", Ending{Status: 1}, "ValueError: 17").raises("0.1", Ending{Status: 1}, closedByPeer).
		failedWith(1, "rank 1 (host h, pid 4712) exited with status 1: ValueError: 17")
}

func TestJoiningEndsWarmProcesses(t *testing.T) {
	p := warmGang(t)
	acts := p.job.Handle(Registered{rendezvous.Member{ID: "0.1"}}, p.now)
	if !slices.Contains(acts, Act(EndWarm{})) || slices.ContainsFunc(acts, func(a Act) bool { s, _ := a.(Start); return s.Warm }) {
		t.Errorf("got %+v, want EndWarm and a spare without a warm process", acts)
	}
}
