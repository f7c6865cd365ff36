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

// Source says how a view is opened, and by which keepers.
type Source struct {
	// Name begins the lines about the view, such as "--notify". No two of a set have the same.
	Name string
	// Open is called on the view's goroutine once the job has begun, and again after an error.
	// Its context ends with the call.
	Open func(ctx context.Context, run Run) (View, error)
	// Everywhere has each keeper run the view, whether it leads or not.
	Everywhere bool
	// Holds is how long the view may keep steps in memory after Show. The next leader shows those again.
	Holds time.Duration
}

// Set is all views of a job. Only End and Close wait for them. A nil Set has none.
//
//	          ┌► queue ─► pump ─► view        the leader, or the launcher of an attached job
//	engine ───┤
//	          └► queue ◄─ marks               another keeper, until it leads
type Set struct {
	feeds []*feed

	mu        sync.Mutex
	run       *Run // nil until the job begins
	leads     bool
	inherited bool
	ended     bool
	closed    bool
	pumps     []*pump // the newest of each feed, or nil
	running   []bool
}

// NewSet opens nothing before Begin. It tells the user of trouble through warn, from any goroutine.
func NewSet(sources []Source, warn func(line string)) *Set {
	s := &Set{pumps: make([]*pump, len(sources)), running: make([]bool, len(sources))}
	for _, source := range sources {
		s.feeds = append(s.feeds, &feed{Source: source, queue: newQueue(), warn: warn})
	}
	return s
}

// Begin says that the job has begun.
func (s *Set) Begin(run Run) {
	s.change(func() { s.run = &run })
}

// Lead has this process show the views that only one may show, or leaves them to another.
func (s *Set) Lead(leads bool) {
	s.change(func() { s.leads, s.inherited = leads, s.run != nil })
}

// change starts and stops pumps, as the new state wants.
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

// End queues the job's last event and its verdict, unless it has done so before.
// It returns when the views that run here are closed, or after EndWithin.
func (s *Set) End(last control.Event, v job.Verdict) {
	s.change(func() {
		if !s.ended {
			s.ended = true
			s.add(Batch{Events: []control.Event{last}, End: &v})
		}
	})
	s.wait()
}

// Close leaves what is not shown yet to another keeper. It returns when all views are closed, or after EndWithin.
func (s *Set) Close() {
	s.change(func() { s.closed = true })
	s.wait()
}

// wait gives up on the views that are late. One that ignores its context is left behind.
func (s *Set) wait() {
	var pumps []*pump
	s.change(func() { pumps = append(pumps, s.pumps...) })
	began := time.Now()
	for _, p := range pumps {
		if p == nil {
			continue
		}
		late, cancel := p.leeway.within(p.life, EndWithin-time.Since(began), nil)
		<-late.Done()
		cancel()
		if p.life.Err() == nil {
			p.abort()
			p.complain("not finished within %s: the end of the job may be missing there", words.Lasted(max(EndWithin, p.leeway.end().Sub(began))))
		}
	}
}

// Marks says by name how far the views have come that only the leader shows.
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

// Shown forgets what the leader has shown, by its Marks.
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

// Receipt has ranks keep, beside what r asks for, the reports of steps that a view lacks.
// Other keepers may have missed them.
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
