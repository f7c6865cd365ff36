package job

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

const closedByPeer = "RuntimeError: [gloo/transport/tcp/pair.cc:547] Connection closed by peer [127.0.0.1]:4"

func startedGang(t *testing.T, change func(*Rules)) *play {
	return newPlay(t, func(r *Rules) {
		r.NP, r.Source, r.Stall = 2, false, 5*time.Second
		if change != nil {
			change(r)
		}
	}).want("start 0.1", "start 1.1")
}

// raises reports a candidate's exit and last exception, as an agent does.
func (p *play) raises(member string, e Ending, exception string) *play {
	tail := Tail{Raised: exception}
	e.LostPeer = e.Status == 1 && tail.LostPeer()
	return p.tell(Exited{member, e}, Drained{member, tail})
}

func (p *play) failedWith(status int, cause string) {
	p.t.Helper()
	if v := p.job.Verdict(p.now); !p.job.Ended() || v.Status != status || v.Cause == nil || v.Cause.String() != cause {
		p.t.Errorf("ended %v with status %d and cause %v, want %d and %s", p.job.Ended(), v.Status, v.Cause, status, cause)
	}
}

func TestGangNamesFirstCause(t *testing.T) {
	const rank1, noticed = "rank 1 (host h, pid 4712) ", "which exited with status 1: " + closedByPeer
	terminated := Ending{Status: 143, Signal: syscall.SIGTERM}
	lost := func() *play { return startedGang(t, nil).raises("0.1", Ending{Status: 1}, closedByPeer).want() }
	stopped := func() *play { return lost().wait(5 * time.Second).want("SIGTERM 1.1") }

	lost().wait(4*time.Second).raises("1.1", Ending{Status: 1}, "ValueError: 17").failedWith(1, rank1+"exited with status 1: ValueError: 17")
	stopped().raises("1.1", terminated, "ValueError: 17").failedWith(1, rank1+"raised ValueError: 17")
	stopped().raises("1.1", terminated, "").failedWith(1, rank1+"did not answer rank 0, "+noticed)
	lost().raises("1.1", Ending{}, "").failedWith(1, rank1+"exited with status 0 while rank 0 needed it, "+noticed)
	lost().raises("1.1", Ending{Status: 1}, closedByPeer).failedWith(1, "rank 0 (host h, pid 4711) exited with status 1: "+closedByPeer)

	startedGang(t, func(r *Rules) { r.GangRestarts = true }).raises("0.1", Ending{Status: 1}, closedByPeer).wait(5*time.Second).
		raises("1.1", terminated, "ValueError: 17").
		want("SIGTERM 1.1", "note "+rank1+"raised ValueError: 17: restarting all ranks (restart 1 of 3)", "start 0.2", "start 1.2")
}

func TestFrozenRankOfGang(t *testing.T) {
	const frozen = "rank 1 (host h, pid 4712) has been stopped by a signal for 5s"
	killed := Ending{Status: 137, Signal: syscall.SIGKILL}
	given := func(r *Rules) { r.HostStall = r.Stall }

	startedGang(t, nil).tell(Frozen{"1.1", 4712}).wait(time.Hour).want("note " + frozen + ": the job waits for it; kill -CONT 4712 continues it").
		tell(Frozen{"1.1", 0}).want("note rank 1 (host h, pid 4712) is running again")
	startedGang(t, given).tell(Frozen{"1.1", 4712}).wait(4 * time.Second).tell(Frozen{"1.1", 0}).wait(time.Hour).want()
	startedGang(t, given).tell(Frozen{"1.1", 4712}).wait(5*time.Second).want("SIGKILL 1.1").
		exit("1.1", killed).exit("0.1", killed).failedWith(75, frozen)

	// Ranks that were suspended together are not killed, although one continues first.
	p := startedGang(t, given).tell(Frozen{"0.1", 4711}, Frozen{"1.1", 4712}).wait(time.Hour)
	p.did = nil
	p.tell(Frozen{"0.1", 0}).wait(time.Second).want("note rank 0 (host h, pid 4711) is running again")
}

// A rank may reach the worker API just as the job stops it for a restart, and then reports that it was stopped.
func TestARankThatIsStoppedForARestartDoesNotEndTheJob(t *testing.T) {
	p := startedGang(t, func(r *Rules) { r.GangRestarts = true }).exit("1.1", Ending{Status: 137, Signal: syscall.SIGKILL})
	p.did = nil
	p.register("0.1").tell(Failed{control.Failure{Member: "0.1", Kind: control.KindStopped, Status: control.StatusTemporary}}).
		exit("0.1", Ending{Status: control.StatusTemporary}).want("start 0.2", "start 1.2")
}

func TestSparesStartOnceTheProgramJoins(t *testing.T) {
	startedGang(t, func(r *Rules) { r.Spares = 1 }).register("0.1").want("start 2.1").register("1.1").want("commit 1: 0.1 1.1")
}

// Once ranks have joined, the job may want more ranks than it has started, and those have no host.
func TestOnlyAGangHasAHostForEachRank(t *testing.T) {
	if got := strings.Join(startedGang(t, nil).job.GangHosts(), " "); got != "h h" {
		t.Errorf("hosts of a gang: %q, want two", got)
	}
	if got := started(t, nil).job.GangHosts(); got != nil {
		t.Errorf("hosts of ranks that have joined: %q, want none", got)
	}
}
