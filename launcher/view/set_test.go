package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// recorder is a view that records its batches and the messages for the user. It runs on the synctest clock.
type recorder struct {
	mu   sync.Mutex
	fail func(context.Context) error // nil for a working view
	seen
}

type seen struct {
	runs                          []Run
	steps                         []int
	events, lines                 []string
	calls, dropped, ends, closing int
}

func (r *recorder) Show(ctx context.Context, b Batch) error {
	r.mu.Lock()
	r.calls++
	fail := r.fail
	r.mu.Unlock()
	if fail != nil {
		return fail(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range b.Steps {
		r.steps = append(r.steps, s.Step)
	}
	for _, e := range b.Events {
		r.events = append(r.events, e.Event)
	}
	r.dropped += b.Dropped
	if b.End != nil {
		r.ends++
	}
	return nil
}

func (r *recorder) Close(context.Context) error {
	r.do(func() { r.closing++ })
	return nil
}

func (r *recorder) do(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// after waits for d and returns the recorded state.
func (r *recorder) after(d time.Duration) (s seen) {
	<-time.After(d)
	synctest.Wait()
	r.do(func() { s = r.seen })
	return s
}

func (r *recorder) set(sources ...Source) *Set {
	for i := range sources {
		sources[i].Open = func(_ context.Context, run Run) (View, error) {
			r.do(func() { r.runs = append(r.runs, run) })
			return r, nil
		}
	}
	return NewSet(sources, func(line string) { r.do(func() { r.lines = append(r.lines, line) }) })
}

func (r *recorder) leading(sources ...Source) *Set {
	s := r.set(sources...)
	s.Lead(true)
	s.Begin(Run{})
	return s
}

func do(from, to int, sets ...*Set) {
	for step := from; step <= to; step++ {
		for _, s := range sets {
			s.Steps([]journal.Metrics{{Generation: 1, Step: step}})
		}
	}
}

func wantSteps(t *testing.T, got []int, from, to int) {
	t.Helper()
	if len(got) != to-from+1 || got[0] != from || !slices.IsSorted(got) || got[len(got)-1] != to {
		t.Fatalf("%d steps that begin with %v, want %d to %d", len(got), got[:min(len(got), 3)], from, to)
	}
}

func end(s *Set) time.Duration {
	began := time.Now()
	s.End(control.Event{T: 99, Event: control.EventEnd}, job.Verdict{OK: true})
	return time.Since(began)
}

func refuses(context.Context) error { return errors.New("connection\nrefused") }

func hangs(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestStepsAreGatheredAndEventsAreNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		s := r.leading(Source{Name: "v"})
		for step := 1; step <= 2000; step++ {
			do(step, step, s)
			<-time.After(time.Millisecond)
		}
		busy := r.after(gatherFor)
		wantSteps(t, busy.steps, 1, 2000)
		if busy.calls > 12 {
			t.Errorf("%d calls in 2 s", busy.calls)
		}
		if idle := r.after(5 * time.Second); idle.calls-busy.calls != 5 {
			t.Errorf("%d empty batches in 5 s, want 5", idle.calls-busy.calls)
		}
		s.Event(control.Event{T: 1, Event: control.EventSaved})
		if got := r.after(0); len(got.events) != 1 {
			t.Errorf("an event waits: %v", got.events)
		}
		took := end(s) + end(s)
		if got := r.after(0); took != 0 || got.ends != 1 || got.closing != 1 || len(got.events) != 2 || got.lines != nil || got.runs[0].Inherited {
			t.Errorf("after %v: %d ends, %d closes, events %v, lines %q, runs %v", took, got.ends, got.closing, got.events, got.lines, got.runs)
		}
	})
}

func TestAViewThatFailsForAWhileCostsOneLineAndLosesNothing(t *testing.T) {
	for want, fail := range map[string]func(context.Context) error{
		"v: connection refused; the job continues":      refuses,
		"v: no response within 30 s; the job continues": hangs,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{fail: fail}
			s := r.leading(Source{Name: "v"})
			do(1, 10000, s)
			if got := r.after(10 * time.Minute); got.calls > 30 {
				t.Errorf("%d attempts in 10 minutes", got.calls)
			}
			r.do(func() { r.fail = nil })
			got := r.after(callTimeout + lastPause)
			wantSteps(t, got.steps, 1, 10000)
			end(s)
			if !slices.Equal(r.after(0).lines, []string{want}) {
				t.Errorf("lines %q, want %q", r.lines, want)
			}
		})
	}
}

func TestAFullQueueDropsTheOldestWithACount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		s := r.leading(Source{Name: "v"})
		r.after(0)
		const steps = maxSteps + 100
		do(1, steps, s)
		first := r.after(time.Second)
		wantSteps(t, first.steps, first.dropped+1, steps)
		do(steps+1, 2*steps, s)
		end(s)
		got := r.after(0)
		if len(first.steps) > maxSteps || len(got.steps)+got.dropped != 2*steps || len(got.lines) != 1 || !strings.Contains(got.lines[0], fmt.Sprint(first.dropped, " steps")) {
			t.Errorf("%d steps, %d dropped, lines %q", len(got.steps), got.dropped, got.lines)
		}
	})
}

func TestTheEndWaitsForAllViewsTogether(t *testing.T) {
	deaf := make(chan struct{})
	for name, c := range map[string]struct {
		fail func(context.Context) error
		want time.Duration
	}{
		"refuses": {refuses, 0},
		"hangs":   {hangs, EndWithin},
		"deaf":    {func(context.Context) error { <-deaf; return nil }, EndWithin},
	} {
		synctest.Test(t, func(t *testing.T) {
			deaf = make(chan struct{})
			defer close(deaf)
			r := &recorder{fail: c.fail}
			s := r.leading(Source{Name: "a"}, Source{Name: "b"}, Source{Name: "c"})
			do(1, 5, s)
			r.after(20 * time.Second)
			took := end(s) + end(s)
			if got := r.after(0); took != c.want || len(got.lines) != 3 {
				t.Errorf("%s: the end took %v, want %v; lines %q, want one a view", name, took, c.want, got.lines)
			}
		})
	}
}

func TestTheNextLeaderGoesOnFromTheMarks(t *testing.T) {
	for holds, from := range map[time.Duration]int{0: 21, 3 * time.Second: 11} {
		synctest.Test(t, func(t *testing.T) {
			first, next := new(recorder), new(recorder)
			a, b := first.leading(Source{Name: "v", Holds: holds}), next.set(Source{Name: "v", Holds: holds})
			b.Begin(Run{})
			tell := func(at float64, kind string) {
				a.Event(control.Event{T: at, Event: kind})
				b.Event(control.Event{T: at, Event: kind})
			}
			do(1, 10, a, b)
			tell(1, control.EventStarted)
			first.after(10 * time.Second)
			do(11, 20, a, b)
			first.after(time.Second)
			if got, want := a.Receipt(control.Receipt{}), (control.Receipt{Keep: true, Generation: 1, Step: from - 1}); got != want {
				t.Errorf("receipt %+v, want %+v", got, want)
			}
			if older := (control.Receipt{Keep: true, Generation: 1, Step: 3}); a.Receipt(older) != older {
				t.Error("ranks may forget what the metrics file lacks")
			}
			first.do(func() { first.fail = hangs })
			do(21, 30, a, b)
			tell(2, control.EventRankLost)
			first.after(time.Second)
			b.Shown(a.Marks())
			a.Close()
			if got := next.after(0); got.runs != nil {
				t.Error("a follower shows the job")
			}
			b.Lead(true)
			end(b)
			got := next.after(0)
			wantSteps(t, got.steps, from, 30)
			if !slices.Equal(got.events, []string{control.EventRankLost, control.EventEnd}) || !got.runs[0].Inherited {
				t.Errorf("events %v, run %+v", got.events, got.runs)
			}
			if got := first.after(0); got.closing != 1 || got.ends != 0 || got.lines != nil {
				t.Errorf("the first leader: %d closes, %d ends, lines %q", got.closing, got.ends, got.lines)
			}
		})
	}
}

func TestALeaderThatComesBackShowsWhatItHadInHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{fail: hangs}
		s := r.leading(Source{Name: "v"})
		do(1, 10, s)
		r.after(time.Second)
		do(11, 20, s)
		r.do(func() { r.fail = nil })
		s.Lead(false)
		s.Lead(true)
		end(s)
		wantSteps(t, r.after(0).steps, 1, 20)
	})
}

func TestAViewMayRunOnEveryKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		s := r.set(Source{Name: "v", Everywhere: true})
		s.Begin(Run{})
		do(1, 10, s)
		wantSteps(t, r.after(time.Second).steps, 1, 10)
		s.Lead(true)
		s.Lead(false)
		end(s)
		if got := r.after(0); len(got.runs) != 1 || got.ends != 1 || len(s.Marks()) > 0 || s.Receipt(control.Receipt{}).Keep {
			t.Errorf("opened %d times, %d ends, marks %v", len(got.runs), got.ends, s.Marks())
		}
	})
}
