// Package queue (implementation detail) implements dynamic batching. When a model becomes free, the waiting requests
// run together as one batch. There is no delay to fill a batch. If a model is free, a request runs on the caller's
// goroutine, because waking another goroutine can take longer than the model itself.
package queue

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
)

// Errors that servers map to a response status.
var (
	ErrFull   = errors.New("too many requests are waiting: try again later")
	ErrClosed = errors.New("the model is being unloaded")
)

// A Queue batches the requests for one version of a model.
type Queue struct {
	inputs  []serving.Spec
	outputs []serving.Spec
	most    int  // maximum rows per batch
	alone   bool // only one request per batch
	room    int  // maximum waiting requests
	models  []serving.Model
	observe func(Work)
	busy    sync.WaitGroup // counts requests in progress
	closing sync.Once

	mu      sync.Mutex
	free    []*batch // batches of idle models; if there are any, no request is waiting
	waiting []*request
	closed  bool
}

// Work describes a batch that a model has computed.
type Work struct {
	Rows, Requests int
	Waited         time.Duration // summed over the batch's requests
	Took           time.Duration
}

type request struct {
	since time.Time
	taken atomic.Bool // claimed by a batch, or by its caller after giving up
	in    []serving.Tensor
	rows  int
	out   []serving.Tensor
	err   error
	done  chan struct{}
}

// New returns a queue that runs requests on models, which must be replicas of the same model. Each replica is used
// by one goroutine at a time. A batch has at most rows rows, and at most waiting requests may wait. If observe is
// not nil, it is called for each batch.
//
// If a model has a Mixes method that returns true, requests are never batched together, so that one client cannot
// affect another's results. The same holds if an output has no batch dimension. Models with a Close method are closed
// with the queue.
func New(models []serving.Model, rows, waiting int, observe func(Work)) *Queue {
	mixer, mixes := models[0].(interface{ Mixes() bool })
	q := &Queue{
		inputs: models[0].Inputs(), outputs: models[0].Outputs(), most: rows, alone: mixes && mixer.Mixes(),
		room: waiting, models: models, observe: observe,
	}
	q.alone = q.alone || slices.ContainsFunc(q.outputs, func(s serving.Spec) bool { return !s.Batched() })
	for _, m := range models {
		q.free = append(q.free, newBatch(q, m))
	}
	return q
}

// Inputs returns the model's input specs.
func (q *Queue) Inputs() []serving.Spec { return q.inputs }

// Outputs returns the model's output specs.
func (q *Queue) Outputs() []serving.Spec { return q.outputs }

// Run computes a request. The queue may use the given tensors until Run returns. The caller owns the returned
// tensors.
func (q *Queue) Run(ctx context.Context, given []serving.Tensor) ([]serving.Tensor, error) {
	in, rows, err := serving.Arrange(q.inputs, given)
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	if err := q.checkAnswerSize(ctx, in, rows); err != nil {
		return nil, err
	}
	run := q.run
	if rows > q.most && q.inputs[0].Batched() {
		run = q.inParts
	}
	out, err := run(ctx, in, rows)
	if err == nil {
		err = perrow.CheckMemory(out, responseCopies)
	}
	return out, err
}

// run computes a request that fits in one batch.
func (q *Queue) run(ctx context.Context, in []serving.Tensor, rows int) ([]serving.Tensor, error) {
	r := &request{since: time.Now(), in: in, rows: rows, done: make(chan struct{})}
	b, err := q.enter(r)
	if err != nil {
		return nil, err
	}
	defer q.busy.Done()
	if b != nil {
		b.begin()
		b.take(r)
		b.run()
		q.leave(b)
		return r.out, r.err
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		if r.taken.CompareAndSwap(false, true) {
			return nil, ctx.Err()
		}
		// The model is already reading the caller's tensors, so wait for the batch to finish.
		<-r.done
	}
	return r.out, r.err
}

// enter reserves an idle model replica for request r and returns that replica's batch. If all replicas are busy, it
// queues r and returns nil.
func (q *Queue) enter(r *request) (*batch, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	last := len(q.free) - 1
	switch {
	case q.closed:
		return nil, ErrClosed
	case last < 0 && len(q.waiting) == q.room:
		return nil, ErrFull
	}
	q.busy.Add(1)
	if last < 0 {
		q.waiting = append(q.waiting, r)
		return nil, nil
	}
	b := q.free[last]
	q.free = q.free[:last]
	return b, nil
}

// leave releases the model replica that ran batch b. If requests are waiting, they run on that replica in a new
// goroutine, so that the caller is free to respond to its own request.
func (q *Queue) leave(b *batch) {
	if q.fill(b) {
		q.busy.Go(func() {
			for more := true; more; more = q.fill(b) {
				b.run()
			}
		})
	}
}

// fill moves as many waiting requests into b as fit. If none are waiting, it marks b's model as free and returns
// false.
func (q *Queue) fill(b *batch) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.free = append(q.free, b)
		return false
	}
	b.begin()
	n := 0
	for n < len(q.waiting) && b.take(q.waiting[n]) {
		n++
	}
	q.waiting = slices.Delete(q.waiting, 0, n)
	return true
}

// Waiting returns the number of queued requests.
func (q *Queue) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// Close waits for queued requests to finish. Later requests fail with ErrClosed.
func (q *Queue) Close() {
	q.closing.Do(func() {
		q.mu.Lock()
		q.closed = true
		q.mu.Unlock()
		q.busy.Wait()
		for _, m := range q.models {
			if c, ok := m.(interface{ Close() }); ok {
				c.Close()
			}
		}
	})
}
