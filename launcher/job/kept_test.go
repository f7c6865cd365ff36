package job

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func (p *play) keep(members ...string) *play {
	for _, id := range members {
		p.tell(Registered{rendezvous.Member{ID: id, Host: "h", KeepRanks: true}})
	}
	return p
}

// script returns a job of three ranks that keep their numbers, after step 10. Its spare is 3.1.
func script(t *testing.T, change func(*Rules)) *play {
	p := newPlay(t, func(r *Rules) {
		r.Source, r.Spares, r.Stall = false, 1, 5*time.Second
		if change != nil {
			change(r)
		}
	})
	p.keep("2.1", "3.1", "0.1", "1.1").steps(10)
	p.did = nil
	return p
}

// steps makes all ranks report step n.
func (p *play) steps(n int) *play {
	for _, m := range p.job.gen.Members {
		p.tell(step(m.ID, p.job.gen.ID, n))
	}
	return p
}

func TestASpareTakesTheDeadRanksNumber(t *testing.T) {
	p := script(t, nil)
	p.tell(Exited{"0.1", killed}).want(
		"commit 2: 3.1 1.1 2.1", "note generation 2: rank 0 (pid 4711 on h) died; replaced by pid 4714 as rank 0", "label 3.1 0")
	p.wait(30 * time.Second).want()              // the new spare would slow down the recovery
	p.steps(11).want("start 0.2", "label 0.2 3") // and must not be labelled as rank 0
}

func TestStartsAreNotDeferredIfARankIsMissing(t *testing.T) {
	p := script(t, nil).exit("0.1", killed)
	p.did = nil
	p.tell(Exited{"2.1", killed}).want("start 0.2", "label 0.2 3", "start 2.2")
	p.keep("0.2")
	if p.did[0] != "commit 3: 3.1 1.1 0.2" {
		t.Errorf("decided %q", p.did)
	}
}

func TestOnlyLaterProcessesAreSpares(t *testing.T) {
	now := time.Unix(1000, 0)
	j := New(Rules{NP: 1, Spares: 1, Restarts: 1, StartTimeout: time.Minute}, now)
	var spare []bool
	for _, a := range slices.Concat(j.Begin(now),
		j.Handle(Registered{rendezvous.Member{ID: "0.1", KeepRanks: true}}, now), j.Handle(Exited{"0.1", killed}, now)) {
		if s, ok := a.(Start); ok {
			spare = append(spare, s.Spare)
		}
	}
	if !slices.Equal(spare, []bool{false, true, true}) {
		t.Errorf("started as spares: %v, want all but the first", spare)
	}
}

func TestManyKillsDelayNoRecovery(t *testing.T) {
	p := script(t, func(r *Rules) { r.Restarts = 200 })
	for kill := range 100 {
		victim := p.job.gen.Members[1]
		p.exit(victim.ID, killed)
		if g := p.job.gen; g.ID != uint64(kill+2) || g.Members[0].ID != "0.1" || g.Members[2].ID != "2.1" {
			t.Fatalf("kill %d: generation %+v", kill, g)
		}
		p.did = nil
		p.steps(11 + kill)
		next := p.job.slots[victim.Slot].current.member
		if !slices.Contains(p.did, "start "+next) {
			t.Fatalf("kill %d: no new spare: decided %q", kill, p.did)
		}
		p.wait(time.Second).keep(next).wait(time.Second)
	}
}

func TestNumbersOutlastAnEmergencyGeneration(t *testing.T) {
	p := script(t, func(r *Rules) { r.Checkpoint = true })
	p.tell(Stranded{Stranded: control.Stranded{Member: "2.1", Generation: 1, Unsaved: 10}}).exit("0.1", killed)
	p.tell(Saved{control.Saved{Generation: 3, Step: 10, Path: "p"}})
	for _, m := range []string{"1.1", "2.1"} {
		if slices.ContainsFunc(p.did, func(line string) bool { return line == "label "+m+" 0" || line == "label "+m+" 1" }) {
			t.Errorf("%s was renumbered: %q", m, p.did)
		}
	}
	if !slices.Contains(p.did, "commit 3: 1.1 2.1") || !slices.Contains(p.did, "commit 4: 3.1 1.1 2.1") {
		t.Errorf("decided %q", p.did)
	}
}

func TestRanksThatKeepTheirNumbersAreNotMoved(t *testing.T) {
	p := script(t, func(r *Rules) { r.EvictSlow = 2 })
	_, drain := p.job.MayDrain("h")
	if resize := p.job.MayResize(2); !errors.Is(resize, errKept) || !errors.Is(drain, errKept) {
		t.Errorf("resize: %v; drain: %v; want %v", resize, drain, errKept)
	}
	if p.job.mayEvict(p.job.members["1.1"], p.now) {
		t.Error("a straggler may be evicted")
	}
	p = newPlay(t, func(r *Rules) { r.Source, r.MinNP, r.MaxNP = false, 2, 3 }).keep("0.1")
	p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed)
	p.wantCause(control.StatusUsage, control.KindLaunch, "remove --min-np")
}

func TestAnExceptionEndsTheJob(t *testing.T) {
	p := script(t, nil)
	p.tell(Failed{control.Failure{Member: "1.1", Generation: 1, Kind: control.KindError, Status: 1, Detail: "ValueError: x", Final: true}})
	p.exit("1.1", Ending{Status: 1}).exit("0.1", killed).exit("2.1", killed).exit("3.1", killed)
	p.wantCause(1, control.KindError, "rank 1 (host h, pid 4712) failed: ValueError: x")
}

func TestAStopDoesNotWaitForAReplacementsSetup(t *testing.T) {
	p := script(t, func(r *Rules) { r.Checkpoint = true }).exit("0.1", killed).tell(StopAsked{Signal: syscall.SIGTERM})
	p.did = nil
	p.tell(Stranded{Stranded: control.Stranded{Member: "2.1", Generation: 2, Unsaved: 10}}).want(
		"commit 3: 1.1 2.1", "note generation 3: 2 ranks for an emergency checkpoint", "SIGKILL 3.1")
}

// busy lets rank 0 keep the others waiting for d, and returns what the job does at which second.
func (p *play) busy(d time.Duration) (did []string) {
	s := NewStalls(p.job.Stall)
	for since := time.Second; since <= d; since += time.Second {
		p.wait(time.Second)
		for rank, m := range p.job.gen.Members {
			pulse := control.Pulse{Member: m.ID, Doing: control.Waits, ForMS: float64(since.Milliseconds())}
			if rank == 0 {
				pulse.Doing = control.Works
			}
			s.Hear(pulse, p.now)
		}
		for _, e := range s.Find(p.job, p.now) {
			for _, a := range p.job.Handle(e, p.now) {
				if c, ok := a.(Command); ok {
					did = append(did, fmt.Sprint(since.Seconds(), " trace ", c.Command.Trace))
				}
			}
		}
		if slices.Contains(p.did, "SIGKILL 0.1") {
			return append(did, fmt.Sprint(since.Seconds(), " kill"))
		}
	}
	return did
}

func TestALateScriptPrintsItsStack(t *testing.T) {
	want := []string{"30 trace 0.1", "60 trace 0.1", "120 trace 0.1", "240 trace 0.1", "480 trace 0.1", "960 trace 0.1", "1800 trace 0.1", "1801 kill"}
	if got := script(t, nil).busy(time.Hour); !slices.Equal(got, want) {
		t.Errorf("a rank: %q, want %q", got, want)
	}
	want = []string{"60 trace 3.1"} // the start timeout
	if got := script(t, nil).exit("0.1", killed).busy(100 * time.Second); !slices.Equal(got, want) {
		t.Errorf("a replacement: %q, want %q", got, want)
	}
}

func TestAnExceptionSavesOnce(t *testing.T) {
	p := script(t, func(r *Rules) { r.Checkpoint = true })
	p.tell(Stranded{Stranded: control.Stranded{Member: "1.1", Generation: 1, Unsaved: 10}}, Saved{control.Saved{Generation: 2, Step: 10, Path: "p"}})
	p.did = nil
	p.tell(Failed{control.Failure{Member: "1.1", Generation: 2, Kind: control.KindError, Final: true}}).want("command stop=true checkpoint=true")
}
