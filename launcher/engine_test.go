package launcher

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/process"
)

// stage is a fake process manager. The test decides what happens to each process.
type stage struct {
	starts  chan string // member IDs, in start order
	fail    error
	signals func(member string, s syscall.Signal)
}

func (s *stage) start(o process.Spec) (int, error) {
	if s.fail != nil {
		return 0, s.fail
	}
	s.starts <- o.Member
	return 42, nil
}

func (s *stage) signal(member string, sig syscall.Signal) { s.signals(member, sig) }
func (s *stage) isLocal(string) bool                      { return true }
func (s *stage) label(string, int)                        {}
func (s *stage) use(string, string)                       {}
func (s *stage) endWarm()                                 {}
func (s *stage) endAll()                                  {}
func (s *stage) dismiss(string)                           {}
func (s *stage) end(string)                               {}

// perform runs an engine on a stage in a synctest bubble, and returns its verdict and output. If deaf is true,
// processes ignore all signals except SIGKILL.
func perform(t *testing.T, deaf bool, play func(e *engine, g *stage, store *rendezvous.Memory)) (v job.Verdict, said string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		out, err := journal.NewOutput(&journal.Sink{W: &screen}, &journal.Sink{W: &screen}, journal.Manner{})
		if err != nil {
			t.Fatal(err)
		}
		store := rendezvous.NewMemory()
		e := newEngine()
		one := job.New(job.Rules{
			Job: "7f3a", Host: "h", NP: 2, Restarts: 1, Source: true, StartTimeout: time.Minute, Grace: 5 * time.Second,
		}, time.Now())
		g := &stage{starts: make(chan string, 8)}
		g.signals = func(member string, sig syscall.Signal) {
			if deaf && sig != syscall.SIGKILL {
				return
			}
			go e.post(job.Exited{Member: member, End: job.Ending{Status: 128 + int(sig), Signal: sig}})
			go e.post(job.Drained{Member: member, Tail: job.Tail{}})
		}
		e.store, e.agent, e.out, e.plain = store, g, out, true
		e.command = func(control.Command) error { return nil }
		e.order = func(a job.Start) (process.Spec, error) { return process.Spec{Member: a.Member}, nil }
		go play(e, g, store)
		v = e.supervise(t.Context(), one)
		synctest.Wait()
		if err := out.Close(v.Line()); err != nil {
			t.Error(err)
		}
		said = screen.String()
	})
	return v, said
}

var killed = job.Ending{Status: 137, Signal: syscall.SIGKILL}

func workersOf(e *engine) workerEvents {
	return workerEvents{func(ev job.Event) error { e.post(ev); return nil }}
}

func member(id string) rendezvous.Member { return rendezvous.Member{ID: id, Host: "h"} }

func TestEngineCarriesAJobOverALoss(t *testing.T) {
	v, said := perform(t, false, func(e *engine, g *stage, store *rendezvous.Memory) {
		_ = workersOf(e).Registered(member(<-g.starts))
		_ = workersOf(e).Registered(member(<-g.starts))
		first, err := store.Watch(context.Background(), 0)
		if err != nil || len(first.Members) != 2 {
			t.Errorf("generation %+v, %v", first, err)
		}
		for step := 1; step <= 3; step++ {
			workersOf(e).Reported(control.Report{Member: "0.1", Rank: 0, Generation: 1, Size: 2, Step: step, Epoch: 1})
			workersOf(e).Reported(control.Report{Member: "1.1", Rank: 1, Generation: 1, Size: 2, Step: step, Epoch: 1})
		}
		e.post(job.Exited{Member: "1.1", End: killed})
		e.post(job.Drained{Member: "1.1", Tail: job.Tail{}})
		_ = workersOf(e).Registered(member(<-g.starts))
		second, err := store.Watch(context.Background(), first.ID)
		if err != nil || second.Members[1].ID != "1.2" {
			t.Errorf("generation %+v, %v", second, err)
		}
		if ranks, ok := e.ps().([]job.RankState); !ok || len(ranks) != 2 || ranks[1].Generation != 2 || ranks[0].Step != 3 || ranks[1].PID != 42 {
			t.Errorf("ps: %+v", ranks)
		}
		for _, m := range second.Members {
			_ = workersOf(e).Finished(control.Finish{Member: m.ID, Generation: second.ID, Step: 10, Summary: []string{"accuracy 97 %"}})
		}
		if last, err := store.Watch(context.Background(), second.ID); err != nil || !last.Done {
			t.Errorf("generation %+v, %v", last, err)
		}
		for _, m := range second.Members {
			e.post(job.Exited{Member: m.ID, End: job.Ending{}})
			e.post(job.Drained{Member: m.ID, Tail: job.Tail{}})
		}
	})
	if !v.OK || v.Steps != 10 || v.Generations != 2 {
		t.Errorf("verdict %+v", v)
	}
	for _, want := range []string{
		"gorun: rank 1 (host h, pid 42) was killed by SIGKILL at step 3: restarting it (restart 1 of 1)\n",
		"gorun: generation 2: ", "accuracy 97 % · 1 epoch · 0.0 s\n",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("said %q, want %q in it", said, want)
		}
	}
}

func TestEngineKeepsItsBounds(t *testing.T) {
	v, _ := perform(t, true, func(e *engine, g *stage, _ *rendezvous.Memory) {
		<-g.starts
		<-g.starts
	})
	if v.Cause == nil || v.Cause.Kind != control.KindTimeout {
		t.Fatalf("verdict %+v", v)
	}
	if want := (time.Minute + 4500*time.Millisecond).Seconds(); v.Seconds != want {
		t.Errorf("took %v s, want %v", v.Seconds, want)
	}
}

func TestEngineEndsWhereTheLauncherCanNotGoOn(t *testing.T) {
	v, _ := perform(t, false, func(e *engine, g *stage, _ *rendezvous.Memory) {
		<-g.starts
		<-g.starts
		e.post(job.Broken{Err: errors.New("control plane is gone")})
	})
	if v.Status != control.StatusTemporary || v.Cause.String() != "control plane is gone" {
		t.Errorf("verdict %+v, cause %v", v, v.Cause)
	}
}

// The job's clock stays accurate when the coordinators are slow to commit some events and the follower's clock runs
// slightly fast.
func TestTheJobsTimeIsNotSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, follower, start := newEngine(), newEngine(), time.Now()
		follower.share = func(job.Event) error { return nil }
		leader.share = follower.share
		leader.leads.Store(true)
		slower := func(at time.Time) time.Time { return at.Add(-time.Hour - at.Sub(start)/10_000) }
		for i := range 1000 {
			at := leader.now()
			<-time.After(time.Duration(i%2) * 350 * time.Millisecond)
			leader.advance(at)
			follower.advance(slower(at))
			if off := time.Until(leader.now()); off != 0 {
				t.Fatalf("event %d: the leader's time is %v off", i, off)
			}
			if off := follower.now().Sub(slower(time.Now())); off.Abs() > 2*time.Millisecond {
				t.Fatalf("event %d: the follower's time is %v off", i, off)
			}
			<-time.After(time.Second)
		}
	})
}

// A coordinator receives a rank's report while it is replaying events from a minute ago.
func TestClocksAreComparedAnewAfterCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, now := newEngine(), time.Now()
		want := float64(now.Unix())
		e.advance(now.Add(-time.Minute))
		e.clocks.Job("h", want, e.now())
		e.advance(now)
		if got := e.clocks.Job("h", want, e.now()); got != want {
			t.Errorf("a step's time is %g s off", got-want)
		}
	})
}
