package journal

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// StoryEvents is how many events are kept; the oldest go. An answer takes up to StoryAnswer.
const (
	StoryEvents = 4096
	StoryAnswer = 256
)

// EventLog is what has happened to a job, an event at a time, for who asks later or from
// elsewhere. Events are numbered from 0. A nil EventLog takes nothing down.
type EventLog struct {
	job string
	// Also is told of each event but the end, and must not wait. It is set before the first, or nil.
	Also func(control.Event)

	mu     sync.Mutex
	began  float64 // Unix seconds
	lasted float64 // seconds, once it has ended
	first  uint64  // number of the oldest that is kept
	events []control.Event
	more   chan struct{}
	end    *control.End
}

func newEventLog(job string) *EventLog { return &EventLog{job: job} }

// See takes down what an event was to a job that has just handled it, and what it decided.
func (s *EventLog) See(e job.Event, acts []job.Act, j *job.Job, now time.Time) {
	if s == nil {
		return
	}
	for _, told := range j.Story(e, acts) {
		told.T, told.Job = unixSeconds(now), s.job
		s.Add(told)
	}
}

// Begin takes down that a job has started.
func (s *EventLog) Begin(size, hosts int, command string, now time.Time) {
	s.mu.Lock()
	s.began = unixSeconds(now)
	s.mu.Unlock()
	s.Add(control.Event{
		T: unixSeconds(now), Job: s.job, Event: control.EventStarted, Size: size, Rank: -1,
		Detail: fmt.Sprintf("%s on %s: %s", words.Plural(size, "rank"), words.Plural(hosts, "host"), words.Line(command)),
	})
}

// over takes down how the job has ended. Nothing happens after it.
func (s *EventLog) over(v job.Verdict, now time.Time) {
	end, e := s.ended(v, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end != nil {
		return // a keeper concludes again when it begins to lead
	}
	s.end, s.lasted = end, v.Seconds
	s.append(e)
}

// age is how old the job is, whose clock shows now, or how long it took.
func (s *EventLog) age(now time.Time) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.end != nil:
		return s.lasted
	case s.began == 0:
		return 0
	}
	return unixSeconds(now) - s.began
}

// Whole is all events that are kept, with the job's end as the last, before it is over.
func (s *EventLog) Whole(v job.Verdict, now time.Time) []control.Event {
	_, e := s.ended(v, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(slices.Clone(s.events), e)
}

// ended is a verdict for those who ask, and as an event.
func (s *EventLog) ended(v job.Verdict, now time.Time) (*control.End, control.Event) {
	end := &control.End{OK: v.OK, Status: v.Status, Line: v.Line()}
	t := unixSeconds(now)
	if v.Started > 0 { // both say the same
		t = v.Started + v.Seconds
	}
	e := control.Event{
		T: t, Job: s.job, Event: control.EventEnd, Generation: v.Generations, Step: v.Steps, Rank: -1,
		Status: &end.Status, Detail: end.Line, Flight: v.Flight,
	}
	if v.Cause != nil {
		e.Rank, e.Host = v.Cause.Rank, v.Cause.Host
	}
	if v.OK && e.Detail == "" {
		e.Detail = "every rank has ended with status 0"
	}
	return end, e
}

// Add takes down an event.
func (s *EventLog) Add(e control.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.append(e)
	if s.Also != nil {
		s.Also(e)
	}
}

// append adds an event, under mu.
func (s *EventLog) append(e control.Event) {
	if len(s.events) == StoryEvents {
		s.events = slices.Delete(s.events, 0, 1)
		s.first++
	}
	s.events = append(s.events, e)
	if s.more != nil {
		close(s.more)
		s.more = nil
	}
}

// Ending is how the job has ended; nil as long as it has not.
func (s *EventLog) Ending() *control.End {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

// read waits until there is the event with the number from, the job has ended or ctx has,
// and returns what there is.
func (s *EventLog) read(ctx context.Context, from uint64) control.EventsReply {
	s.mu.Lock()
	for from >= s.first+uint64(len(s.events)) && s.end == nil && ctx.Err() == nil {
		if s.more == nil {
			s.more = make(chan struct{})
		}
		more := s.more
		s.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	after := s.first + uint64(len(s.events))
	begin := min(max(from, s.first), after) // who took over from another launcher may have fewer
	r := control.EventsReply{Next: min(begin+StoryAnswer, after)}
	if begin > from {
		r.Missed = begin - from
	}
	r.Events = slices.Clone(s.events[begin-s.first : r.Next-s.first])
	if r.Next == after {
		r.End = s.end
	}
	return r
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }
