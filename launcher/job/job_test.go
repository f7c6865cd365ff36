package job

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// play drives a job with events at times that the test chooses, and records each resulting act as a line.
type play struct {
	t     *testing.T
	job   *Job
	now   time.Time
	did   []string // acts since the last check
	story []string // one line per event
	pids  int
}

func newPlay(t *testing.T, change func(*Rules)) *play {
	r := Rules{
		Job: "7f3a", Host: "h", NP: 3, Restarts: 3, Source: true,
		StartTimeout: time.Minute, Grace: 5 * time.Second,
	}
	if change != nil {
		change(&r)
	}
	p := &play{t: t, now: time.Unix(1000, 0), pids: 4710}
	p.job = New(r, p.now)
	p.act(p.job.Begin(p.now))
	return p
}

func (p *play) act(acts []Act) {
	for len(acts) > 0 {
		a := acts[0]
		acts = acts[1:]
		switch a := a.(type) {
		case Start:
			p.pids++
			p.did = append(p.did, "start "+a.Member)
			acts = append(acts, p.job.Handle(Started{a.Member, p.pids}, p.now)...)
		case Signal:
			p.did = append(p.did, fmt.Sprintf("%s %s", words.Signal(a.Signal), a.Member))
		case Commit:
			ids := make([]string, len(a.Next.Members))
			for i, m := range a.Next.Members {
				ids[i] = m.ID
			}
			line := fmt.Sprintf("commit %d: %s", a.Next.ID, strings.Join(ids, " "))
			if a.Next.Done {
				line += " done"
			}
			p.did = append(p.did, line)
		case Command:
			p.did = append(p.did, fmt.Sprintf("command stop=%v checkpoint=%v", a.Command.Stop, a.Command.Checkpoint))
		case Label:
			p.did = append(p.did, fmt.Sprintf("label %s %d", a.Member, a.Rank))
		case Note:
			p.did = append(p.did, "note "+a.Line)
		}
	}
}

func (p *play) tell(events ...Event) *play {
	for _, e := range events {
		acts := p.job.Handle(e, p.now)
		for _, e := range p.job.Story(e, acts) {
			about := ""
			if e.Rank >= 0 || e.Host != "" {
				about = fmt.Sprintf(" (rank %d on %s)", e.Rank, e.Host)
			}
			if e.Event != control.EventGeneration { // rendezvous.Next's tests cover those details
				about += ": " + e.Detail
			}
			p.story = append(p.story, fmt.Sprintf("%s g%d n%d s%d%s", e.Event, e.Generation, e.Size, e.Step, about))
		}
		p.act(acts)
	}
	return p
}

// wait advances the time by d, and ticks the job at each of its deadlines.
func (p *play) wait(d time.Duration) *play {
	end := p.now.Add(d)
	for {
		next := p.job.Deadline()
		if next.IsZero() || next.After(end) {
			p.now = end
			return p
		}
		if next.After(p.now) {
			p.now = next
		}
		before := len(p.did)
		p.tell(Tick{})
		if again := p.job.Deadline(); again.Equal(next) && len(p.did) == before {
			p.t.Fatalf("deadline %v doesn't move: the loop would spin", next)
		}
	}
}

// want checks the acts since the last call.
func (p *play) want(lines ...string) *play {
	p.t.Helper()
	if !slices.Equal(p.did, lines) {
		p.t.Fatalf("decided\n  %s\nwant\n  %s", strings.Join(p.did, "\n  "), strings.Join(lines, "\n  "))
	}
	p.did = nil
	return p
}

func (p *play) register(members ...string) *play {
	for _, id := range members {
		p.tell(Registered{rendezvous.Member{ID: id, Host: "h", Addr: "a:" + id}})
	}
	return p
}

// exit reports a candidate's exit and its last lines of output.
func (p *play) exit(member string, e Ending, last ...string) *play {
	t := Tail{Lines: last}
	for _, line := range last {
		if why, ok := strings.CutPrefix(line, "panic: "); ok {
			t.Panic = why
		}
	}
	return p.tell(Exited{member, e}, Drained{member, t})
}

func (p *play) finish(generation uint64, members ...string) *play {
	for _, id := range members {
		p.tell(Finished{control.Finish{Member: id, Generation: generation, Step: 90, Summary: []string{"accuracy 97 %"}}})
	}
	return p
}

// started returns a job that is training in its first generation.
func started(t *testing.T, change func(*Rules)) *play {
	p := newPlay(t, change)
	p.register("0.1", "1.1", "2.1")
	p.want("start 0.1", "start 1.1", "start 2.1", "commit 1: 0.1 1.1 2.1")
	return p
}

func (p *play) verdict() Verdict {
	p.t.Helper()
	if p.job.phase != over {
		p.t.Fatalf("the job is in phase %d, not over", p.job.phase)
	}
	return p.job.Verdict(p.now)
}

func (p *play) wantCause(status int, kind control.Kind, text string) {
	p.t.Helper()
	v := p.verdict()
	if v.OK || v.Status != status || v.Cause.Kind != kind || !strings.Contains(v.Cause.String(), text) {
		p.t.Fatalf("verdict %+v, cause %q: want status %d, kind %s, %q", v, v.Cause, status, kind, text)
	}
}

var (
	killed = Ending{Status: 137, Signal: syscall.SIGKILL}
	well   = Ending{}
)

func TestAllFinish(t *testing.T) {
	p := started(t, nil)
	p.finish(1, "0.1", "1.1").want()
	p.finish(1, "2.1").want("commit 2: 0.1 1.1 2.1 done")
	p.exit("0.1", well).exit("1.1", well).exit("2.1", well)
	v := p.verdict()
	if !v.OK || v.Generations != 1 || v.Steps != 90 || v.Summary != "accuracy 97 % · 90 steps · 0.0 s" {
		t.Errorf("verdict %+v", v)
	}
}

func TestSurvivorsGoOnWhenADeadRankIsBack(t *testing.T) {
	p := started(t, nil)
	p.tell(Reported{control.Report{Member: "1.1", Step: 120}})
	p.exit("1.1", killed)
	p.want("start 1.2", "note rank 1 (host h, pid 4712) was killed by SIGKILL at step 120: restarting it (restart 1 of 3)")
	p.register("1.2")
	if len(p.did) != 4 || p.did[0] != "commit 2: 0.1 2.1 1.2" || p.did[2] != "label 2.1 1" || p.did[3] != "label 1.2 2" {
		t.Fatalf("decided %q", p.did)
	}
	p.did = nil
	// A finish report for the previous generation does not end this one.
	p.finish(1, "0.1", "2.1", "1.2").want()
	p.finish(2, "0.1", "2.1", "1.2").want("commit 3: 0.1 2.1 1.2 done")
	p.exit("0.1", well).exit("2.1", well).exit("1.2", well)
	if v := p.verdict(); !v.OK || v.Generations != 2 || v.Restarts != 1 {
		t.Errorf("verdict %+v", v)
	}
}

func TestLateFinishOfAnOlderGenerationTakesNothingBack(t *testing.T) {
	p := started(t, nil)
	p.finish(1, "0.1", "2.1").want()
	p.exit("1.1", killed)
	p.register("1.2")
	p.did = nil
	p.finish(2, "0.1").want()
	p.finish(1, "0.1").want() // a delayed retransmission
	p.finish(2, "2.1").want()
	p.finish(2, "1.2").want("commit 3: 0.1 2.1 1.2 done")
}

func TestStrandedRanksConnectAnew(t *testing.T) {
	p := started(t, nil)
	p.tell(Reported{control.Report{Member: "1.1", Step: 7}})
	strand := func(generation uint64, members ...string) {
		for _, m := range members {
			p.tell(Stranded{control.Stranded{Member: m, Generation: generation, Detail: "corrupt frame"}, ""})
		}
	}
	connect := func(generation int) []string {
		return []string{
			fmt.Sprintf("commit %d: 0.1 1.1 2.1", generation),
			fmt.Sprintf("note generation %d: rank 0 (pid 4711 on h) lost connections to live ranks; reconnecting", generation),
		}
	}
	strand(1, "0.1", "2.1") // the second report has no effect
	p.want(connect(2)...)
	strand(2, "0.1")
	p.want(connect(3)...)
	p.tell(Reported{control.Report{Member: "1.1", Step: 8}})
	for generation := range 3 { // a completed step resets the count
		strand(uint64(3+generation), "0.1")
		p.want(connect(4 + generation)...)
	}
	strand(6, "0.1")
	p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed)
	p.wantCause(75, control.KindLost, "lost its connections again after reconnecting 3 times without completing a step: corrupt frame")
}

// A new generation may wait longer than the connection timeout for a rank that is still in its own code.
func TestWhoWaitsForALateRankIsNoFailure(t *testing.T) {
	p := started(t, nil)
	p.exit("2.1", killed).register("2.2")
	p.did = nil
	s := NewStalls(0)
	for generation := uint64(2); generation < 12; generation++ {
		p.now = p.now.Add(31 * time.Second)
		for i, member := range []string{"0.1", "1.1", "2.2"} {
			s.Hear(control.Pulse{Member: member, Generation: []uint64{generation, 1, generation}[i]}, p.now)
		}
		p.tell(s.Explain(Stranded{Stranded: control.Stranded{Member: "2.2", Generation: generation, Detail: "not all ranks connected", Peer: "1.1"}}, p.job, p.now))
		p.want(fmt.Sprintf("commit %d: 0.1 1.1 2.2", generation+1),
			fmt.Sprintf("note generation %d: rank 1 (pid 4712 on h) is still in its own code: others continue to wait for it", generation+1))
	}
}

// A rank that died before it connected is reported as dead, and not as late.
func TestADeadRankIsNotReportedAsLate(t *testing.T) {
	p := started(t, nil)
	p.exit("1.1", killed)
	p.did = nil
	p.tell(Stranded{control.Stranded{Member: "0.1", Generation: 1, Detail: "not all ranks connected", Peer: "1.1"}, "1.1"})
	p.register("1.2")
	if said := strings.Join(p.did, "\n"); !strings.Contains(said, "died") || strings.Contains(said, "own code") {
		t.Errorf("the job did:\n%s", said)
	}
}

// Ranks may request new generations more often than the limit on failed connections allows, because they enforce
// their own limit.
func TestRanksStartOver(t *testing.T) {
	p := started(t, nil)
	for generation := range 5 {
		for _, m := range []string{"1.1", "0.1"} { // the second report has no effect
			p.tell(Stranded{control.Stranded{Member: m, Generation: uint64(1 + generation), Detail: "x", Why: "back to step 7"}, ""})
		}
		p.want(fmt.Sprintf("commit %d: 0.1 1.1 2.1", 2+generation), fmt.Sprintf("note generation %d: back to step 7", 2+generation))
	}
}

func TestARankThatWasAskedToStopEndsTheJob(t *testing.T) {
	p := started(t, nil)
	p.tell(Failed{control.Failure{Member: "1.1", Rank: 1, Kind: control.KindStopped, Detail: "was asked to stop", Step: 9, Status: 75}})
	p.exit("0.1", Ending{Status: 75}).exit("1.1", Ending{Status: 75}).exit("2.1", Ending{Status: 75})
	p.wantCause(75, control.KindStopped, "was asked to stop at step 9")
}

func TestHelpIsNoFailure(t *testing.T) {
	p := newPlay(t, nil)
	p.tell(Failed{control.Failure{Member: "1.1", Rank: -1, Kind: control.KindHelp}})
	p.exit("0.1", well).exit("1.1", well).exit("2.1", well)
	if v := p.verdict(); !v.OK || v.Status != 0 || v.Line() != "" {
		t.Errorf("verdict %+v, want a silent success", v)
	}
}

func TestARankThatFinishedAndLeftIsNeededAgain(t *testing.T) {
	p := started(t, nil)
	p.finish(1, "0.1").exit("0.1", well).want()
	p.tell(Reported{control.Report{Member: "2.1", Step: 90}})
	p.exit("2.1", killed)
	p.want("start 0.2", "start 2.2", "note rank 2 (host h, pid 4713) was killed by SIGKILL at step 90: restarting it (restart 1 of 3)")
}

func TestRestartsBackOffAndEnd(t *testing.T) {
	p := started(t, nil)
	for i, pause := range []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond} {
		p.tell(step("0.1", uint64(i+1), i+1)) // make progress, so that this is not a repeated failure
		p.exit(memberID(1, i+1), Ending{Status: 3})
		if pause > 0 {
			p.did = nil
			p.wait(pause - 1).want()
			p.wait(1)
		}
		if p.did[0] != "start "+memberID(1, i+2) {
			t.Fatalf("decided %q after %v, want a start", p.did, pause)
		}
		p.register(memberID(1, i+2))
	}
	p.did = nil
	p.exit("1.4", Ending{Status: 3})
	p.want("command stop=true checkpoint=false", "SIGTERM 0.1", "SIGTERM 2.1")
	p.exit("0.1", Ending{Status: 143, Signal: syscall.SIGTERM}).exit("2.1", well)
	p.wantCause(3, control.KindExit, "rank 2 (host h, pid 4716) exited with status 3 at step 3")
}

func TestWhoHasLivedIsStartedAnewAtOnce(t *testing.T) {
	p := started(t, nil)
	for i := range 3 {
		p.wait(longestPause + 1)
		p.tell(step("0.1", uint64(i+1), i+1))
		p.did = nil
		p.exit(memberID(1, i+1), Ending{Status: 3})
		if p.did[0] != "start "+memberID(1, i+2) {
			t.Fatalf("decided %q, want a start", p.did)
		}
		p.register(memberID(1, i+2))
	}
}

func TestNothingIsTriedAgainThatWouldEndTheSame(t *testing.T) {
	for _, f := range []control.Failure{
		{Kind: control.KindMismatch, Status: 76},
		{Kind: control.KindData, Status: 64},
		{Kind: control.KindNonFinite, Status: 1},
		{Kind: control.KindCheckpoint, Status: 74},
		{Kind: control.KindError, Status: 64},
	} {
		p := started(t, nil)
		f.Member, f.Detail, f.Step = "2.1", "this is why", 7
		p.tell(Failed{f})
		p.want("command stop=true checkpoint=false", "SIGTERM 0.1", "SIGTERM 1.1", "SIGTERM 2.1")
		// Failures that other ranks report later are only consequences.
		p.tell(Failed{control.Failure{Member: "0.1", Kind: control.KindCheckpoint, Status: 74}})
		p.exit("0.1", Ending{Status: 74}).exit("1.1", well).exit("2.1", Ending{Status: f.Status})
		p.wantCause(f.Status, f.Kind, "this is why at step 7")
	}
}

func TestWhoIsToBlame(t *testing.T) {
	none := func(r *Rules) { r.Restarts = 0 }
	t.Run("not who lost its peers", func(t *testing.T) {
		p := started(t, none)
		p.tell(Failed{control.Failure{Member: "0.1", Kind: control.KindLost, Detail: "connection reset", Status: 75}})
		p.exit("0.1", Ending{Status: 75}).wait(settleLost - 1).want()
		p.exit("2.1", Ending{Status: 2}, "panic: out of range")
		p.exit("1.1", Ending{Status: 75})
		p.wantCause(2, control.KindPanic, "rank 2 (host h, pid 4713) panicked: out of range")
	})
	t.Run("but if there is nobody else", func(t *testing.T) {
		p := started(t, none)
		p.tell(Failed{control.Failure{Member: "0.1", Kind: control.KindLost, Detail: "connection reset", Status: 75}})
		p.exit("0.1", Ending{Status: 75}).wait(settleLost)
		p.exit("2.1", well).exit("1.1", well)
		p.wantCause(75, control.KindLost, "rank 0 (host h, pid 4711) lost its peers: connection reset")
	})
	t.Run("its word counts before its status", func(t *testing.T) {
		p := started(t, none)
		p.tell(Failed{control.Failure{Member: "1.1", Kind: control.KindError, Detail: "no such layer", Status: 1, Saved: "ck/step-8"}})
		p.exit("1.1", Ending{Status: 1}, "Error: no such layer").exit("0.1", well).exit("2.1", well)
		p.wantCause(1, control.KindError, "failed: no such layer")
		if v := p.verdict(); v.Saved != "ck/step-8" || !slices.Equal(v.Cause.Stderr, []string{"Error: no such layer"}) {
			t.Errorf("verdict %+v, cause %+v", v, v.Cause)
		}
	})
	t.Run("status 0 is no finish", func(t *testing.T) {
		p := started(t, nil)
		p.exit("1.1", well).exit("0.1", well).exit("2.1", well)
		p.wantCause(76, control.KindNoFinish, "before its training function returned")
	})
	t.Run("reports come after its end", func(t *testing.T) {
		p := started(t, none)
		p.exit("1.1", killed).tell(Reported{control.Report{Member: "0.1", Generation: 1, Step: 20}})
		p.exit("0.1", well).exit("2.1", well)
		p.wantCause(137, control.KindSignal, "was killed by SIGKILL at step 20")
	})
	t.Run("after the finish", func(t *testing.T) {
		p := started(t, nil)
		p.finish(1, "0.1", "1.1", "2.1").exit("0.1", Ending{Status: 74}).exit("1.1", well).exit("2.1", well)
		p.wantCause(74, control.KindExit, "rank 0")
	})
}

func TestNobodyHasJoined(t *testing.T) {
	t.Run("a death ends the job", func(t *testing.T) {
		p := newPlay(t, func(r *Rules) { r.GangRestarts = true })
		p.exit("1.1", Ending{Status: 2}, "panic: no data")
		p.want("start 0.1", "start 1.1", "start 2.1", "SIGTERM 0.1", "SIGTERM 2.1")
		p.exit("0.1", killed).exit("2.1", killed)
		p.wantCause(2, control.KindPanic, "rank 1 (host h, pid 4712) panicked: no data")
	})
	t.Run("Go source must", func(t *testing.T) {
		p := newPlay(t, nil)
		p.exit("2.1", well).exit("0.1", well).exit("1.1", well)
		p.wantCause(76, control.KindNoFinish, "without calling worker.Run")
	})
	t.Run("Go source must in time", func(t *testing.T) {
		p := newPlay(t, nil)
		p.wait(time.Minute-1).want("start 0.1", "start 1.1", "start 2.1")
		p.wait(1).want("SIGTERM 0.1", "SIGTERM 1.1", "SIGTERM 2.1")
		p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed)
		p.wantCause(75, control.KindTimeout, "(this affects 3 of 3 ranks: 0, 1, 2)")
	})
	t.Run("others need not", func(t *testing.T) {
		p := newPlay(t, func(r *Rules) { r.Source = false })
		p.wait(time.Hour)
		p.exit("2.1", well).exit("0.1", well).exit("1.1", well)
		if v := p.verdict(); !v.OK || v.Summary != "" {
			t.Errorf("verdict %+v", v)
		}
	})
	t.Run("but if one does, all must", func(t *testing.T) {
		p := newPlay(t, func(r *Rules) { r.Source = false })
		p.exit("0.1", well).register("1.1").exit("1.1", well).exit("2.1", well)
		p.wantCause(76, control.KindNoFinish, "rank 0")
	})
	t.Run("a gang is started anew", func(t *testing.T) {
		p := newPlay(t, func(r *Rules) { r.Source, r.GangRestarts, r.Restarts = false, true, 1 })
		p.did = nil
		p.exit("1.1", Ending{Status: 9})
		p.want("SIGTERM 0.1", "SIGTERM 2.1", "note rank 1 (host h, pid 4712) exited with status 9: restarting all ranks (restart 1 of 1)")
		p.exit("0.1", killed).want()
		p.wait(5 * time.Second).want("SIGKILL 2.1")
		p.exit("2.1", killed).want("start 0.2", "start 1.2", "start 2.2")
		p.exit("1.2", Ending{Status: 9}).exit("0.2", killed).exit("2.2", killed)
		p.wantCause(9, control.KindExit, "rank 1")
		if v := p.verdict(); v.Generations != 2 {
			t.Errorf("%d generations, want 2", v.Generations)
		}
	})
}

func TestAReplacementMustRegisterInTime(t *testing.T) {
	p := started(t, nil)
	p.exit("1.1", killed).wait(0)
	p.did = nil
	p.wait(time.Minute).want("command stop=true checkpoint=false", "SIGTERM 0.1", "SIGTERM 1.2", "SIGTERM 2.1")
	p.exit("0.1", killed).exit("1.2", killed).exit("2.1", killed)
	p.wantCause(75, control.KindTimeout, "rank 1 (host h, pid 4714) had not called worker.Run 1m0s after it was started")
}

// The start timeout applies to a host that never confirms starting a rank, whether or not the program uses the
// worker API.
func TestARankThatIsNeverStarted(t *testing.T) {
	for name, change := range map[string]func(*Rules){
		"source":  nil,
		"program": func(r *Rules) { r.Source = false },
		"gang":    func(r *Rules) { r.Source, r.Gang = false, true },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlay(t, change)
			p.tell(Started{"1.1", 0}) // requested but not confirmed
			p.wait(time.Minute)
			if p.job.phase != stopping || p.job.cause == nil || !strings.HasPrefix(p.job.cause.Detail, "was not started within 1m0s") && name != "source" {
				t.Errorf("after the start's bound the job is in phase %v for %+v", p.job.phase, p.job.cause)
			}
		})
	}
}

// The verdict does not suggest resuming from a checkpoint if resuming from it caused the failure.
func TestVerdictAfterResume(t *testing.T) {
	resumed := Saved{control.Saved{Step: 40, Path: "ck/step-40", Resumed: true}}
	for _, c := range []struct {
		name   string
		before []Event
		status int
		resume bool
	}{
		{"another batch", []Event{resumed}, control.StatusUsage, false},
		{"another model", []Event{resumed}, control.StatusDisagree, false},
		{"a full disk", []Event{resumed}, control.StatusCheckpoint, true},
		{"after a step", []Event{resumed, Reported{control.Report{Member: "0.1", Generation: 1, Step: 41}}}, control.StatusDisagree, true},
		{"after a checkpoint", []Event{resumed, Saved{control.Saved{Step: 60, Path: "ck/step-60"}}}, control.StatusDisagree, true},
		{"not resumed", []Event{Saved{control.Saved{Step: 20, Path: "ck/step-20"}}}, control.StatusDisagree, true},
		{"nothing saved", nil, control.StatusUsage, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := started(t, func(r *Rules) { r.Checkpoint = true })
			for _, e := range c.before {
				p.tell(e)
			}
			p.tell(Failed{control.Failure{Member: "1.1", Generation: 1, Kind: control.KindError, Detail: "no", Status: c.status}})
			for _, m := range []string{"1.1", "0.1", "2.1"} {
				p.exit(m, Ending{Status: c.status})
			}
			p.wantCause(c.status, control.KindError, "no")
			if v := p.verdict(); (v.Saved != "" && !v.Unfit()) != c.resume {
				t.Errorf("to be resumed: %v, want %v; %+v", !c.resume, c.resume, v)
			}
		})
	}
}

func TestSignals(t *testing.T) {
	t.Run("asked", func(t *testing.T) {
		p := started(t, func(r *Rules) { r.Checkpoint = true })
		p.tell(StopAsked{Signal: syscall.SIGTERM})
		p.want("note SIGTERM: ranks save a checkpoint after the same step and exit; gorun stop --now kills them immediately", "command stop=true checkpoint=true")
		p.tell(Saved{control.Saved{Step: 9, Path: "ck/step-9"}})
		p.exit("0.1", Ending{Status: 1}).exit("1.1", Ending{Status: 1}).exit("2.1", Ending{Status: 1}).want()
		p.wantCause(75, control.KindStopped, "was stopped by SIGTERM")
	})
	t.Run("not obeyed", func(t *testing.T) {
		p := started(t, nil)
		p.tell(StopAsked{Signal: syscall.SIGINT})
		p.did = nil
		p.exit("0.1", well)
		p.wait(4499 * time.Millisecond).want()
		p.wait(time.Millisecond).want("SIGKILL 1.1", "SIGKILL 2.1")
		p.exit("1.1", killed).exit("2.1", killed)
		p.wantCause(130, control.KindStopped, "was stopped by SIGINT")
	})
	t.Run("twice", func(t *testing.T) {
		p := started(t, nil)
		p.tell(StopAsked{Signal: syscall.SIGHUP})
		p.did = nil
		p.tell(StopAsked{Signal: syscall.SIGTERM}).want()                  // as timeout(1) sends it
		p.wait(time.Second).tell(StopAsked{Signal: syscall.SIGHUP}).want() // as a closed terminal does
		p.tell(StopAsked{Signal: syscall.SIGTERM})
		p.want("SIGKILL 0.1", "SIGKILL 1.1", "SIGKILL 2.1")
		// Even a process that survives SIGKILL does not block the verdict.
		p.wait(DrainWithin)
		p.wantCause(129, control.KindStopped, "was stopped by SIGHUP")
	})
	t.Run("asked for by gorun stop", func(t *testing.T) {
		ask := StopAsked{Signal: syscall.SIGTERM, By: "ann@h2"}
		p := started(t, nil)
		p.tell(ask).want("note gorun stop (ann@h2): ranks stop after the same step; --now kills them immediately", "command stop=true checkpoint=false")
		p.tell(ask, ask).want() // retries after a missing response
		ask.Now = true
		p.tell(ask).want("SIGKILL 0.1", "SIGKILL 1.1", "SIGKILL 2.1")
		p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed)
		p.wantCause(143, control.KindStopped, "was stopped by gorun stop (ann@h2)")
	})
	t.Run("asked for by gorun stop and Ctrl-C", func(t *testing.T) {
		p := started(t, nil)
		p.tell(StopAsked{Signal: syscall.SIGTERM, By: "ann@h2"})
		p.did = nil
		p.wait(time.Second).tell(StopAsked{Signal: syscall.SIGINT}).want("SIGKILL 0.1", "SIGKILL 1.1", "SIGKILL 2.1")
	})
	t.Run("asked for by gorun stop --now", func(t *testing.T) {
		p := started(t, func(r *Rules) { r.Checkpoint = true })
		p.tell(StopAsked{Signal: syscall.SIGTERM, By: "ann@h2", Now: true})
		p.want("note gorun stop --now (ann@h2): ranks are killed immediately", "command stop=true checkpoint=true", "SIGKILL 0.1", "SIGKILL 1.1", "SIGKILL 2.1")
	})
	t.Run("while a rank is missing", func(t *testing.T) {
		p := started(t, nil)
		for i := range 3 {
			p.exit(memberID(1, i+1), killed).wait(150 * time.Millisecond)
		}
		p.tell(StopAsked{Signal: syscall.SIGINT})
		p.did = nil
		p.wait(time.Second).want() // the pending replacement is not started
		p.exit("0.1", well).exit("2.1", well)
		p.wantCause(130, control.KindStopped, "SIGINT")
	})
	t.Run("after the finish", func(t *testing.T) {
		p := started(t, nil)
		p.finish(1, "0.1", "1.1", "2.1").exit("1.1", well)
		p.did = nil
		p.tell(StopAsked{Signal: syscall.SIGINT})
		p.want("note SIGINT: ranks get SIGTERM; a second signal kills them immediately", "command stop=true checkpoint=false", "SIGTERM 0.1", "SIGTERM 2.1")
	})
}

func TestWorkAfterRun(t *testing.T) {
	for _, finishes := range []bool{true, false} {
		p := started(t, nil)
		p.finish(1, "0.1", "1.1", "2.1").exit("1.1", well).exit("2.1", well)
		p.did = nil
		p.wait(59 * time.Minute).want("note training has finished; waiting up to 1h0m0s for rank 0 (pid 4711) to exit")
		if !finishes {
			p.wait(time.Minute).want("SIGKILL 0.1").exit("0.1", killed)
			p.wantCause(control.StatusTemporary, control.KindTimeout, "had not exited 1h0m0s after training")
		} else if v := p.exit("0.1", well).verdict(); !v.OK {
			t.Errorf("verdict %+v, cause %v", v, v.Cause)
		}
	}
}

func TestACandidateThatCanNotBeStarted(t *testing.T) {
	p := newPlay(t, nil)
	p.tell(NotStarted{"1.1", errors.New("exec format error")})
	p.exit("0.1", killed).exit("2.1", killed)
	p.wantCause(64, control.KindLaunch, "rank 1 (host h) could not be started: exec format error")
}

func TestStrangersAreNotHeard(t *testing.T) {
	p := started(t, nil)
	p.tell(Failed{control.Failure{Member: "9.9", Kind: control.KindData}}, Finished{control.Finish{Member: "9.9"}}, Said{"9.9", "x"})
	p.register("9.9", "0.1").want()
}

// FuzzJob sends events in any order. The job must neither panic nor spin, and after a stop request it must end once
// all its processes have exited.
func FuzzJob(f *testing.F) {
	f.Add([]byte{0, 1, 2, 9, 20, 30}, true)
	f.Add([]byte{40, 41, 42, 3, 70, 71, 72}, false)
	f.Fuzz(func(t *testing.T, script []byte, source bool) {
		p := newPlay(t, func(r *Rules) { r.Source = source; r.GangRestarts = !source })
		for _, b := range script[:min(len(script), 200)] {
			slot := int(b % 3)
			id := p.job.slots[slot].current.member
			if !p.job.slots[slot].current.exited || b/3 == 7 {
				switch b / 3 % 9 {
				case 0:
					p.register(id)
				case 1:
					p.exit(id, Ending{Status: int(b / 27)})
				case 2:
					p.exit(id, killed)
				case 3:
					p.finish(p.job.gen.ID, id)
				case 4:
					p.tell(Failed{control.Failure{Member: id, Kind: control.KindLost, Status: 75}})
				case 5:
					p.tell(Failed{control.Failure{Member: id, Kind: control.KindMismatch, Status: 76}})
				case 6:
					p.tell(Reported{control.Report{Member: id, Step: int(b)}})
				case 7:
					p.wait(30 * time.Second)
				case 8:
					p.tell(StopAsked{Signal: syscall.SIGTERM})
				}
			}
			if p.job.phase == over {
				break
			}
		}
		if p.job.phase == over {
			p.verdict()
			return
		}
		p.tell(StopAsked{Signal: syscall.SIGINT}, StopAsked{Signal: syscall.SIGINT})
		p.wait(time.Minute)
		if v := p.verdict(); v.OK || v.Cause == nil {
			t.Errorf("verdict %+v", v)
		}
	})
}

// A scheduler signals gorun and all its processes in any order, which must count as one signal.
func TestASignalOnAllHostsIsOne(t *testing.T) {
	relayed, own := StopAsked{Signal: syscall.SIGTERM, Relayed: true}, StopAsked{Signal: syscall.SIGTERM}
	for name, signals := range map[string][]Event{
		"gorun's first": {own, relayed, relayed}, "gorun's last": {relayed, relayed, own}, "gorun's never": {relayed, relayed},
	} {
		t.Run(name, func(t *testing.T) {
			p := started(t, func(r *Rules) { r.Checkpoint = true })
			p.wait(time.Second).tell(signals...)
			if said := strings.Join(p.did, "\n"); strings.Count(said, "command stop=true checkpoint=true") != 1 || strings.Contains(said, "SIGKILL") {
				t.Fatalf("decided\n%s", said)
			}
			p.tell(Saved{control.Saved{Path: "ck/step-000000007"}})
			p.did = nil
			if name != "gorun's never" {
				p.wait(time.Second).tell(own).want("SIGKILL 0.1", "SIGKILL 1.1", "SIGKILL 2.1")
			}
			p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed)
			p.wantCause(75, control.KindStopped, "was stopped by SIGTERM")
		})
	}
}
