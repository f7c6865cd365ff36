package journal

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// told returns the events of an EventLog, one per line.
func told(t *testing.T, s *EventLog) (lines []string) {
	t.Helper()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for from := uint64(0); ; {
		r := s.read(ended, from)
		for _, e := range r.Events {
			if e.Job != s.job || e.T < 1000 {
				t.Errorf("event %+v: want one of job %s after 1000 s", e, s.job)
			}
			about := ""
			if e.Rank >= 0 || e.Host != "" {
				about = fmt.Sprintf(" (rank %d on %s)", e.Rank, e.Host)
			}
			lines = append(lines, fmt.Sprintf("%s g%d n%d s%d%s: %s", e.Event, e.Generation, e.Size, e.Step, about, EventLine(e)))
		}
		if r.Next == from {
			return lines
		}
		from = r.Next
	}
}

func TestTheEndIsTheLastEvent(t *testing.T) {
	s := newEventLog("7f3a")
	s.Begin(3, 1, "gorun -np 3 train.go", time.Unix(1000, 0))
	v := job.Verdict{Job: "7f3a", OK: true, Generations: 2, Steps: 121, Summary: "121 steps · 0.3 s"}
	want := []string{
		"started g0 n3 s0: started: 3 ranks on 1 host: gorun -np 3 train.go",
		"end g2 n0 s121: ended with status 0: 121 steps · 0.3 s",
	}
	if all := s.Whole(v, time.Unix(1001, 0)); len(all) != 2 || *all[1].Status != 0 {
		t.Errorf("the whole is %+v", all)
	}
	s.over(v, time.Unix(1001, 0))
	if !slices.Equal(told(t, s), want) {
		t.Errorf("told %q, want %q", told(t, s), want)
	}
}

// Only the newest events are kept, and a reader is told how many it missed.
func TestStoryIsBounded(t *testing.T) {
	s := newEventLog("7f3a")
	for n := range StoryEvents + 100 {
		s.Add(control.Event{T: 1000, Job: "7f3a", Event: control.EventSaved, Step: n})
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	r := s.read(ended, 40)
	if r.Missed != 60 || len(r.Events) != StoryAnswer || r.Events[0].Step != 100 || r.Next != 100+StoryAnswer {
		t.Errorf("from 40: %d events from step %d, %d missed, next %d", len(r.Events), r.Events[0].Step, r.Missed, r.Next)
	}
	if lines := told(t, s); len(lines) != StoryEvents {
		t.Errorf("%d events are kept, want %d", len(lines), StoryEvents)
	}
	if r := s.read(ended, 1<<62); len(r.Events) > 0 || r.Missed > 0 || r.Next != StoryEvents+100 {
		t.Errorf("from beyond the end: %+v", r)
	}
}

// Followers receive every event and the end of the job.
func TestStoryIsFollowed(t *testing.T) {
	const events = 500
	s := newEventLog("7f3a")
	var following sync.WaitGroup
	for range 3 {
		following.Go(func() {
			seen := 0
			for from := uint64(0); ; {
				r := s.read(context.Background(), from)
				for _, e := range r.Events {
					if e.Step != seen {
						t.Errorf("step %d, want %d", e.Step, seen)
					}
					seen++
				}
				from = r.Next
				if r.End != nil {
					if r.End.Status != 3 || seen != events+1 {
						t.Errorf("end %+v after %d events, want status 3 after %d", r.End, seen, events+1)
					}
					return
				}
			}
		})
	}
	for n := range events {
		s.Add(control.Event{Step: n})
	}
	s.over(job.Verdict{Job: "7f3a", Status: 3, Steps: events, Cause: &job.Cause{Rank: 1, Kind: control.KindExit, Detail: "exited with status 3"}}, time.Now())
	following.Wait()
}
