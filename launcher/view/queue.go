package view

import (
	"math"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

const (
	// What waits for one view at most. Past that, the oldest eighth is dropped.
	maxSteps  = 1 << 16
	maxEvents = journal.StoryEvents
	// batchSteps bounds a batch, so that a view that catches up needs no long call.
	batchSteps = 4096
)

// queue is what one view has not been shown yet. Every keeper has one, and those that don't lead
// forget what the leader says that it has shown.
type queue struct {
	wake chan struct{} // one token if an event or the end waits

	mu      sync.Mutex
	steps   []journal.Metrics
	events  []control.Event
	dropped int
	end     *job.Verdict
	mark    job.Mark // up to which the view has written all
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1)} }

// add never waits for the view.
func (q *queue) add(b Batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.steps, q.events = append(q.steps, b.Steps...), append(q.events, b.Events...)
	q.bound()
	if b.End != nil {
		q.end = b.End
	}
	if len(b.Events) > 0 || b.End != nil {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
}

// giveBack puts a batch that was not shown before all that has come since.
func (q *queue) giveBack(b Batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.steps, q.events = slices.Concat(b.Steps, q.steps), slices.Concat(b.Events, q.events)
	q.dropped += b.Dropped
	q.bound()
}

// bound drops the oldest of too many, and enough of them that the next is cheap to add.
func (q *queue) bound() {
	if n := len(q.steps) - maxSteps; n > 0 {
		q.steps = slices.Delete(q.steps, 0, n+maxSteps/8)
		q.dropped += n + maxSteps/8
	}
	if n := len(q.events) - maxEvents; n > 0 {
		q.events = slices.Delete(q.events, 0, n+maxEvents/8)
		q.dropped += n + maxEvents/8
	}
}

// take removes the next batch, and says whether more waits.
func (q *queue) take() (b Batch, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b.Dropped, q.dropped = q.dropped, 0
	if len(q.steps) <= batchSteps {
		b.Steps, b.Events, b.End = q.steps, q.events, q.end
		q.steps, q.events = make([]journal.Metrics, 0, len(b.Steps)+len(b.Steps)/8), nil
		return b, false
	}
	b.Steps, q.steps = q.steps[:batchSteps:batchSteps], q.steps[batchSteps:]
	n := 0
	for n < len(q.events) && q.events[n].T <= b.Steps[batchSteps-1].T { // later events stay with their steps
		n++
	}
	b.Events, q.events = q.events[:n:n], q.events[n:]
	return b, true
}

// ended says whether the job has.
func (q *queue) ended() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.end != nil
}

// written notes how far the view has come.
func (q *queue) written(m job.Mark) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mark = q.mark.Max(m)
}

// shown is the mark as other keepers are told it: it covers no event that waits.
func (q *queue) shown() job.Mark {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.mark
	if len(q.events) > 0 && q.events[0].T <= m.Event { // several have the same time
		m.Event = math.Nextafter(q.events[0].T, 0)
	}
	return m
}

// forget drops what another keeper has shown.
func (q *queue) forget(m job.Mark) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mark = q.mark.Max(m)
	steps := len(q.steps)
	q.steps = slices.DeleteFunc(q.steps, func(s journal.Metrics) bool { return m.Covers(s.Generation, s.Step) })
	q.events = slices.DeleteFunc(q.events, func(e control.Event) bool { return e.T <= m.Event })
	if len(q.steps) < steps {
		q.dropped = 0 // they were older still
	}
}
