package job

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func (p *play) fix(member string, fixed bool) *play {
	return p.tell(Registered{rendezvous.Member{ID: member, Fixed: fixed}})
}

func TestADeathEndsAJobWithFixedRanks(t *testing.T) {
	p := spared(t, nil).fix("0.1", true)
	// A survivor may exit before the death is reported.
	p.tell(Failed{control.Failure{Member: "2.1", Generation: 1, Kind: control.KindLost, Status: control.StatusTemporary}})
	p.exit("2.1", Ending{Status: 1}).want()
	p.exit("1.1", killed).want("command stop=true checkpoint=false", "SIGTERM 0.1", "SIGTERM 3.1")
	p.exit("0.1", well).exit("3.1", well)
	p.wantCause(137, control.KindSignal, "rank 1 ")
}

func TestFixedRanksAreNotResizedUntilAllLetGo(t *testing.T) {
	p := started(t, nil).fix("0.1", true).fix("1.1", true).fix("0.1", false)
	if err := p.job.MayResize(2); !errors.Is(err, errFixed) {
		t.Errorf("resize: %v, want %v", err, errFixed)
	}
	if _, err := p.job.MayDrain("h"); !errors.Is(err, errFixed) {
		t.Errorf("drain: %v, want %v", err, errFixed)
	}
	if err := p.fix("1.1", false).job.MayResize(2); err != nil {
		t.Error(err)
	}
}

func TestFixedRanksSaveWhenAHostIsAboutToGo(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.Checkpoint = true }).fix("0.1", true)
	p.tell(DrainAsked{Host: "h3", By: "its agent was asked to stop", Leaves: true}).wantNote("the program needs a fixed set of ranks: ranks stop after the same step")
	if last := p.did[len(p.did)-1]; last != "command stop=true checkpoint=true" {
		t.Errorf("decided %q", p.did)
	}
}

func TestAFixedRankMayWorkAloneForLong(t *testing.T) {
	for _, c := range []struct {
		alone          time.Duration
		finished, lost bool
	}{{29 * time.Minute, false, false}, {31 * time.Minute, false, true}, {31 * time.Minute, true, false}} {
		p, s := started(t, nil).fix("0.1", true).wait(time.Hour), NewStalls(5*time.Second)
		if c.finished {
			p.finish(1, "1.1", "2.1")
		}
		for i, doing := range []control.Doing{control.Works, control.Waits, control.Waits} {
			s.Hear(control.Pulse{Member: memberID(i, 1), Doing: doing, ForMS: float64(c.alone.Milliseconds())}, p.now)
		}
		if found := s.Find(p.job, p.now); (len(found) > 0 && !found[0].(Stalled).early) != c.lost {
			t.Errorf("%+v: found %v", c, found)
		}
	}
}

// counting returns a gang whose ranks have registered to report their steps.
func counting(t *testing.T) *play {
	p := newPlay(t, func(r *Rules) { r.Source, r.GangRestarts, r.Checkpoint = false, true, true })
	p.want("start 0.1", "start 1.1", "start 2.1")
	return p.count("0.1", "1.1", "2.1")
}

func (p *play) count(members ...string) *play {
	for _, fixed := range []bool{false, true} {
		for _, id := range members {
			p.tell(Registered{rendezvous.Member{ID: id, Gang: true, Fixed: fixed}})
		}
	}
	p.did = nil
	return p
}

func TestAGangThatReportsStepsRestartsAsAWhole(t *testing.T) {
	p := counting(t)
	p.exit("1.1", killed).exit("0.1", killed).exit("2.1", killed).count("0.2", "1.2", "2.2")
	if g := p.job.gen; g.ID != 2 || len(g.Members) != 3 || g.Members[0].ID != "0.2" {
		t.Errorf("generation %+v, want the second, of the three new ranks", g)
	}
}

func TestAGangThatReportsStepsIsStoppedBySignals(t *testing.T) {
	counting(t).tell(StopAsked{Signal: syscall.SIGTERM}).want(
		"note SIGTERM: ranks get SIGTERM; a second signal kills them immediately", "SIGTERM 0.1", "SIGTERM 1.1", "SIGTERM 2.1")
}

func TestAGangExitsUndisturbedAtMaxSteps(t *testing.T) {
	p := counting(t)
	p.tell(Failed{control.Failure{Member: "0.1", Generation: 1, Kind: control.KindMaxSteps, Step: 5}}).want()
}

func TestFixedSizeDeclinesResize(t *testing.T) {
	fixSize := Registered{rendezvous.Member{ID: "0.1", FixedSize: true}}
	if err := started(t, nil).tell(fixSize).job.MayResize(2); !errors.Is(err, errFixedSize) {
		t.Errorf("resize: %v, want %v", err, errFixedSize)
	}
	p := elastic(t, nil).tell(fixSize)
	p.wantNote("the job keeps that size")
	if got, np := p.job.policy(), len(p.job.gen.Members); got.Min != np || got.Max != np {
		t.Errorf("an elastic job may have %d to %d ranks, want %d", got.Min, got.Max, np)
	}
}
