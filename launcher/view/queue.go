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
	// Queue capacity per view. When it is exceeded, the oldest eighth is dropped.
	maxSteps  = 1 << 16
	maxEvents = journal.StoryEvents
	// batchSteps limits the size of a batch, so that calls stay short while a view catches up.
	batchSteps = 4096
)

// A queue holds the steps and events that have not been delivered to one view. Every coordinator replica has its
// own queue. Followers discard the data that the leader reports as delivered.
type queue struct {
	wake chan struct{} // holds one token if an event or the end is pending

	mu      sync.Mutex
	steps   []journal.Metrics
	events  []control.Event
	dropped int
	end     *job.Verdict
	mark    job.Mark // the view has written everything up to this mark
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1)} }

// add queues a batch without waiting for the view.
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

// requeue puts an undelivered batch back at the front of the queue.
func (q *queue) requeue(b Batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.steps, q.events = slices.Concat(b.Steps, q.steps), slices.Concat(b.Events, q.events)
	q.dropped += b.Dropped
	q.bound()
}

// bound drops the oldest entries if the queue is over capacity. It drops an extra eighth to amortize the cost.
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

// take removes the next batch and reports whether more data is queued.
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

// ended reports whether the job has ended.
func (q *queue) ended() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.end != nil
}

// written records that the view has written all steps and events up to the position m.
func (q *queue) written(m job.Mark) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mark = q.mark.Max(m)
}

// shown returns the position of the newest step and the newest event that the view has written. The other
// coordinator replicas receive this position and discard everything up to it. If a queued event has the same
// timestamp as a written one, shown therefore returns a slightly earlier event time, so that the queued event is
// kept.
func (q *queue) shown() job.Mark {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.mark
	if len(q.events) > 0 && q.events[0].T <= m.Event { // several events can have the same timestamp
		m.Event = math.Nextafter(q.events[0].T, 0)
	}
	return m
}

// forget drops the queued steps and events up to the position m, which another coordinator replica has already
// delivered.
func (q *queue) forget(m job.Mark) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mark = q.mark.Max(m)
	steps := len(q.steps)
	q.steps = slices.DeleteFunc(q.steps, func(s journal.Metrics) bool { return m.Covers(s.Generation, s.Step) })
	q.events = slices.DeleteFunc(q.events, func(e control.Event) bool { return e.T <= m.Event })
	if len(q.steps) < steps {
		q.dropped = 0 // the dropped entries were even older
	}
}
