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

// StoryEvents is the number of most recent events that an EventLog keeps. StoryAnswer limits the events in one
// response to a client.
const (
	StoryEvents = 4096
	StoryAnswer = 256
)

// An EventLog records a job's events for clients such as gorun events and gorun explain. Events are numbered from
// 0. See does nothing on a nil EventLog.
type EventLog struct {
	job string
	// Also is an optional callback for every event except the job's end. It must not block, and must be set before
	// the first event.
	Also func(control.Event)

	mu     sync.Mutex
	began  float64 // Unix seconds
	lasted float64 // the job's duration in seconds, once it has ended
	first  uint64  // number of the oldest stored event
	events []control.Event
	more   chan struct{}
	end    *control.End
}

func newEventLog(job string) *EventLog { return &EventLog{job: job} }

// See adds log entries for a state machine event that job j has just handled, and for the actions that resulted.
func (s *EventLog) See(e job.Event, acts []job.Act, j *job.Job, now time.Time) {
	if s == nil {
		return
	}
	for _, told := range j.Story(e, acts) {
		told.T, told.Job = unixSeconds(now), s.job
		s.Add(told)
	}
}

// Begin records the start of a job.
func (s *EventLog) Begin(size, hosts int, command string, now time.Time) {
	s.mu.Lock()
	s.began = unixSeconds(now)
	s.mu.Unlock()
	s.Add(control.Event{
		T: unixSeconds(now), Job: s.job, Event: control.EventStarted, Size: size, Rank: -1,
		Detail: fmt.Sprintf("%s on %s: %s", words.Plural(size, "rank"), words.Plural(hosts, "host"), words.Line(command)),
	})
}

// over records the end of the job, which is its last event.
func (s *EventLog) over(v job.Verdict, now time.Time) {
	end, e := s.ended(v, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end != nil {
		return // a coordinator replica concludes again when it becomes the leader
	}
	s.end, s.lasted = end, v.Seconds
	s.append(e)
}

// age returns the job's age in seconds at job time now, or its duration if it has ended.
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

// Whole returns all stored events, followed by a final event that describes the job's result v. It doesn't add that
// final event to the log.
func (s *EventLog) Whole(v job.Verdict, now time.Time) []control.Event {
	_, e := s.ended(v, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(slices.Clone(s.events), e)
}

// ended converts a job's result v to the End message for clients and to the log's final event.
func (s *EventLog) ended(v job.Verdict, now time.Time) (*control.End, control.Event) {
	end := &control.End{OK: v.OK, Status: v.Status, Line: v.Line()}
	t := unixSeconds(now)
	if v.Started > 0 { // match the verdict's end time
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
		e.Detail = "every rank exited with status 0"
	}
	return end, e
}

// Add records an event.
func (s *EventLog) Add(e control.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.append(e)
	if s.Also != nil {
		s.Also(e)
	}
}

// append adds an event. It is called with mu held.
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

// Ending returns how the job ended, or nil if it is still running.
func (s *EventLog) Ending() *control.End {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

// read waits until the event numbered from exists, the job has ended or ctx is done. It returns the available
// events from that number on, at most StoryAnswer.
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
	begin := min(max(from, s.first), after) // a replica that took over may have fewer events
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
