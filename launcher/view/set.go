package view

import (
	"context"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Source describes how to open a [View], such as the dashboard or a notifier, and whether it runs on every
// coordinator replica or only on the leader.
type Source struct {
	// Name prefixes messages about the view, for example "--notify". It must be unique within a Set.
	Name string
	// Open is called on the view's goroutine once the job has begun, and is retried after an error. Its context is
	// canceled when it returns.
	Open func(ctx context.Context, run Run) (View, error)
	// Everywhere runs the view on every coordinator replica, not only on the leader.
	Everywhere bool
	// Holds is how long the view may buffer steps in memory after Show. After a failover, the new leader redelivers
	// those steps.
	Holds time.Duration
}

// A Set delivers a job's steps and events to all of its views, such as the dashboard, TensorBoard and MLflow. Only
// End and Close block on the views. A nil Set has no views.
//
//	          ┌► queue ─► pump ─► view        the leader, or the launcher of an attached job
//	engine ───┤
//	          └► queue ◄─ marks               another coordinator replica, until it becomes leader
//
// A pump is the goroutine that feeds one view from its queue. Marks say how far the leader's views have got, so
// that the other replicas can discard that part of their queues.
type Set struct {
	feeds []*feed

	mu        sync.Mutex
	run       *Run // nil until the job begins
	leads     bool
	inherited bool
	ended     bool
	closed    bool
	pumps     []*pump // the latest pump of each feed, or nil
	running   []bool
}

// NewSet returns a Set. No view is opened before Begin. Problems are reported through warn, which may be called
// from any goroutine.
func NewSet(sources []Source, warn func(line string)) *Set {
	s := &Set{pumps: make([]*pump, len(sources)), running: make([]bool, len(sources))}
	for _, source := range sources {
		s.feeds = append(s.feeds, &feed{Source: source, queue: newQueue(), warn: warn})
	}
	return s
}

// Begin signals that the job described by run has begun. No view is opened before that.
func (s *Set) Begin(run Run) {
	s.change(func() { s.run = &run })
}

// Lead tells the Set whether this process is the job's leader: the launcher, or the leading coordinator replica of
// a detached job. A view runs only on the leader, unless its [Source] sets Everywhere.
func (s *Set) Lead(leads bool) {
	s.change(func() { s.leads, s.inherited = leads, s.run != nil })
}

// change calls the function state with s.mu held. It then starts or stops delivery to each view, according to
// whether the view should now run in this process.
func (s *Set) change(state func()) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state()
	for i, f := range s.feeds {
		wanted := s.run != nil && !s.closed && (s.leads || f.Everywhere)
		switch {
		case wanted && !s.running[i]:
			run := *s.run
			run.Inherited = run.Inherited || s.inherited && !f.Everywhere
			s.pumps[i] = startPump(f, run, s.pumps[i])
		case !wanted && s.running[i]:
			s.pumps[i].yield()
		}
		s.running[i] = wanted
	}
}

// Steps queues completed steps for all views.
func (s *Set) Steps(steps []journal.Metrics) { s.add(Batch{Steps: steps}) }

// Event queues an event for all views.
func (s *Set) Event(e control.Event) { s.add(Batch{Events: []control.Event{e}}) }

func (s *Set) add(b Batch) {
	if s == nil {
		return
	}
	for _, f := range s.feeds {
		f.queue.add(b)
	}
}

// End queues the job's last event and its outcome v for all views. Only the first call queues anything. End returns
// when the views in this process are closed, or after EndWithin.
func (s *Set) End(last control.Event, v job.Verdict) {
	s.change(func() {
		if !s.ended {
			s.ended = true
			s.add(Batch{Events: []control.Event{last}, End: &v})
		}
	})
	s.wait()
}

// Close stops delivery and leaves undelivered data to another coordinator replica. It returns when all views are
// closed, or after EndWithin.
func (s *Set) Close() {
	s.change(func() { s.closed = true })
	s.wait()
}

// wait waits for the views to close, and aborts those that time out. A view that ignores its context is left
// running.
func (s *Set) wait() {
	var pumps []*pump
	s.change(func() { pumps = append(pumps, s.pumps...) })
	began := time.Now()
	for _, p := range pumps {
		if p == nil {
			continue
		}
		late, cancel := p.extension.within(p.life, EndWithin-time.Since(began), nil)
		<-late.Done()
		cancel()
		if p.life.Err() == nil {
			p.abort()
			p.warnOnce("did not finish within %s: it may be missing the end of the job", words.Lasted(max(EndWithin, p.extension.end().Sub(began))))
		}
	}
}

// Marks returns, for each view that runs only on the leader, the position up to which it has written the job's
// steps and events. The keys are view names. Other coordinator replicas pass the result to [Set.Shown].
func (s *Set) Marks() map[string]job.Mark {
	if s == nil {
		return nil
	}
	marks := map[string]job.Mark{}
	for _, f := range s.feeds {
		if !f.Everywhere {
			marks[f.Name] = f.queue.shown()
		}
	}
	return marks
}

// Shown is called on a follower coordinator replica with the result of the leader's [Set.Marks]. It discards the
// queued steps and events that the leader has already delivered.
func (s *Set) Shown(marks map[string]job.Mark) {
	if s == nil {
		return
	}
	for _, f := range s.feeds {
		if m, ok := marks[f.Name]; ok {
			f.queue.forget(m)
		}
	}
}

// Receipt takes r, an acknowledgment that lets ranks discard their step reports up to some step. It returns r
// lowered, if necessary, to a step that all leader-only views have written. Ranks must keep the later reports,
// because the other coordinator replicas may have missed them.
func (s *Set) Receipt(r control.Receipt) control.Receipt {
	if s == nil {
		return r
	}
	for _, f := range s.feeds {
		if m := f.queue.shown(); !f.Everywhere && (!r.Keep || !m.Covers(r.Generation, r.Step)) {
			r = control.Receipt{Keep: true, Generation: m.Generation, Step: m.Step}
		}
	}
	return r
}
