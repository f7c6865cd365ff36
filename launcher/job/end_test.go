package job

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// Once every rank has finished, a process that was still waiting to join cannot fail the job, however it exits.
func TestAFinishedJobNeedsNobodyElse(t *testing.T) {
	stopped := control.Failure{Member: "3.1", Rank: -1, Kind: control.KindStopped, Detail: "was asked to stop", Status: 75}
	ways := map[string]func(p *play){
		"it ends by the signal":          func(p *play) { p.exit("3.1", Ending{Status: 143, Signal: 15}) },
		"it says that it was stopped":    func(p *play) { p.tell(Failed{stopped}).exit("3.1", Ending{Status: 143}) },
		"it fails for a reason":          func(p *play) { p.exit("3.1", Ending{Status: 1}, "panic: no data") },
		"it could not be started":        func(p *play) { p.tell(NotStarted{"3.1", errors.New("no memory")}) },
		"it registers before it hears":   func(p *play) { p.register("3.1").exit("3.1", well) },
		"it registers, and then fails":   func(p *play) { p.register("3.1").tell(Failed{stopped}).exit("3.1", Ending{Status: 1}) },
		"it hangs, and has to be killed": func(p *play) { p.wait(uselessFor).want("SIGKILL 3.1").exit("3.1", killed) },
	}
	jobs := map[string]func() *play{
		"a spare": func() *play {
			p := newPlay(t, func(r *Rules) { r.Spares = 1 })
			return p.register("0.1", "1.1", "2.1")
		},
		"growth": func() *play {
			p := newPlay(t, func(r *Rules) {
				r.MinNP, r.MaxNP, r.ElasticTimeout = 3, 4, time.Minute
				r.Sites, r.Placed, r.Capacity = []string{"h"}, []int{0, 0, 0}, []int{4}
			})
			return p.register("0.1", "1.1", "2.1").tell(Tick{})
		},
		"a resize": func() *play {
			p := newPlay(t, nil)
			return p.register("0.1", "1.1", "2.1").tell(ResizeAsked{4, "ann"})
		},
	}
	for what, begin := range jobs {
		for how, end := range ways {
			t.Run(what+": "+how, func(t *testing.T) {
				p := begin()
				p.t, p.did = t, nil
				p.finish(1, "0.1", "1.1", "2.1").want("commit 2: 0.1 1.1 2.1 done", "SIGTERM 3.1")
				end(p)
				p.exit("0.1", well).exit("1.1", well).exit("2.1", well)
				if v := p.verdict(); !v.OK || v.Status != 0 {
					t.Errorf("verdict %+v, cause %v", v, v.Cause)
				}
			})
		}
	}
}

// A rank that joins after the other ranks' last step does not keep the job from finishing.
func TestAGenerationThatNeverBegan(t *testing.T) {
	p := started(t, nil)
	p.tell(Reported{control.Report{Member: "0.1", Generation: 1, Step: 90}})
	p.tell(ResizeAsked{4, "ann"}).register("3.1").wait(growSettle)
	if p.job.gen.ID != 2 || !p.job.gen.Planned {
		t.Fatalf("generation %+v", p.job.gen)
	}
	p.did = nil
	p.finish(1, "0.1", "1.1").want()
	p.finish(1, "2.1").want("commit 3: 0.1 1.1 2.1 done")
	p.exit("3.1", Ending{Status: 1}).exit("0.1", well).exit("1.1", well).exit("2.1", well)
	if v := p.verdict(); !v.OK || v.Summary == "" {
		t.Errorf("verdict %+v, cause %v", v, v.Cause)
	}
}

// After a step in a newer generation, ranks must finish in that generation.
func TestRanksFinishWhereTheyTrain(t *testing.T) {
	p := started(t, nil)
	p.finish(1, "0.1")
	p.exit("1.1", killed).register("1.2")
	p.tell(Reported{control.Report{Member: "0.1", Generation: 2, Step: 90}})
	p.did = nil
	p.finish(2, "0.1", "2.1").want()
	p.finish(2, "1.2").want("commit 3: 0.1 2.1 1.2 done")
}

func TestAnEndThatOvertakesItsStartIsToldWithItsPID(t *testing.T) {
	p := newPlay(t, func(r *Rules) { r.NP = 2 })
	p.job.members["1.1"].pid = 0
	p.exit("1.1", Ending{Status: 3}).tell(Started{"1.1", 99}).exit("0.1", killed)
	p.wantCause(3, control.KindExit, "rank 1 (host h, pid 99) exited")
}

func TestAStopWaitsForItsCheckpoint(t *testing.T) {
	term, ctrlC := StopAsked{Signal: syscall.SIGTERM}, StopAsked{Signal: syscall.SIGINT}
	progress := Saved{control.Saved{Step: 9, Pending: "0.1"}}
	for what, x := range map[string]struct {
		events  []Event // two seconds apart
		killed  time.Duration
		unsaved string
	}{
		"no progress":        {[]Event{term}, control.SavePatience, "no progress"},
		"progress":           {[]Event{term, progress}, control.SavePatience + 2*time.Second, "no progress"},
		"repeated signals":   {[]Event{term, term, StopAsked{Signal: syscall.SIGHUP}, term}, control.SavePatience, "no progress"},
		"Ctrl-C twice":       {[]Event{ctrlC, ctrlC}, control.SavePatience, "no progress"},
		"Ctrl-C three times": {[]Event{ctrlC, ctrlC, ctrlC}, 4 * time.Second, "Ctrl-C"},
		"a deadline":         {[]Event{StopAsked{Signal: syscall.SIGTERM, Within: 25 * time.Second}, progress}, 25 * time.Second, "deadline"},
		"--now":              {[]Event{term, StopAsked{Signal: syscall.SIGTERM, By: "ann", Now: true}}, 2 * time.Second, "--now"},
		"saved":              {[]Event{term, Saved{control.Saved{Step: 9, Path: "ck/step-9"}}}, 6500 * time.Millisecond, ""},
	} {
		p := started(t, func(r *Rules) { r.Checkpoint = true }).tell(Reported{control.Report{Member: "0.1", Generation: 1, Step: 9}})
		began := p.now
		for i, e := range x.events {
			p.wait(min(time.Duration(i), 1) * 2 * time.Second).tell(e)
		}
		for !slices.Contains(p.did, "SIGKILL 0.1") {
			p.wait(500 * time.Millisecond)
		}
		after := p.now.Sub(began)
		v := p.exit("0.1", killed).exit("1.1", killed).exit("2.1", killed).verdict()
		if after != x.killed || !strings.Contains(v.Unsaved, x.unsaved) || (v.Unsaved == "") != (x.unsaved == "") {
			t.Errorf("%s: killed after %v, unsaved %q; want %v, %q", what, after, v.Unsaved, x.killed, x.unsaved)
		}
	}
}

func TestTheCauseNamesAnExceptionOfPython(t *testing.T) {
	for want, stderr := range map[string][]string{
		": NameError: name 'x' is not defined": {"KeyError: 1", `  File "a.py", line 3`, "NameError: name 'x' is not defined"},
		": torch.DistError: no peer":           {"[rank1]: torch.DistError: no peer", "a warning at the exit"},
		"":                                     {"Error: of another language", "    raise ValueError: quoted"},
	} {
		if cause, _ := causeOf(&candidate{end: Ending{Status: 1}, tail: Tail{Lines: stderr}}, 0); cause.Detail != "exited with status 1"+want {
			t.Errorf("%q: the cause is %q, want %q after the status", stderr, cause.Detail, want)
		}
	}
}

func TestHelpSignalsNoRank(t *testing.T) {
	p := newPlay(t, nil).want("start 0.1", "start 1.1", "start 2.1")
	p.tell(Failed{control.Failure{Member: "2.1", Rank: -1, Kind: control.KindHelp}}).want()
}

// A rank sends no heartbeats once training has finished, so only its agent notices that it is stopped.
func TestRankThatIsStoppedAfterTraining(t *testing.T) {
	const frozen = "rank 2 (host h, pid 4713) has been stopped by a signal for 1s"
	stopped := func(hostStall time.Duration) *play {
		p := started(t, func(r *Rules) { r.Stall, r.HostStall = time.Second, hostStall })
		p.finish(1, "0.1", "1.1", "2.1").exit("0.1", Ending{}).exit("1.1", Ending{}).did = nil
		return p.tell(Frozen{"2.1", 4713}).wait(time.Second)
	}
	stopped(0).want("note " + frozen + ": the job waits for it; kill -CONT 4713 continues it").
		tell(Frozen{"2.1", 0}).want("note rank 2 (host h, pid 4713) is running again")
	stopped(time.Second).want("SIGKILL 2.1").exit("2.1", killed).failedWith(75, frozen+" at step 90")
}
