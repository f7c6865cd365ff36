package collective

import (
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/kernels"
)

// A Handle represents an asynchronous operation. The lane reuses the Handle, so it must not be used after Wait
// returns.
type Handle struct {
	lane *Lane
	call call
	x    kernels.Vector
	err  error
	done chan struct{} // capacity 1
}

// Wait blocks until the operation completes and returns its error. It must be called only once.
func (h *Handle) Wait() error {
	<-h.done
	err, l := h.err, h.lane
	*h = Handle{lane: l, done: h.done}
	l.queue.put(h)
	return err
}

// A queue holds a lane's pending asynchronous operations, in order.
type queue struct {
	mu      sync.Mutex // held while enqueuing
	tasks   chan *Handle
	open    bool // the worker goroutine has been started
	closed  bool
	pending atomic.Int32 // operations started but not complete
	living  sync.WaitGroup

	idleMu sync.Mutex
	idle   sync.Cond // signaled when pending drops to 0

	freeMu sync.Mutex
	free   []*Handle // reusable handles; grows to the peak number in use
}

func (q *queue) init(length int) {
	q.tasks = make(chan *Handle, length)
	q.idle.L = &q.idleMu
}

// get returns a Handle for a new asynchronous operation on lane l, reusing a free one if possible.
func (q *queue) get(l *Lane) *Handle {
	q.freeMu.Lock()
	defer q.freeMu.Unlock()
	if last := len(q.free) - 1; last >= 0 {
		h := q.free[last]
		q.free = q.free[:last]
		return h
	}
	return &Handle{lane: l, done: make(chan struct{}, 1)}
}

func (q *queue) put(h *Handle) {
	q.freeMu.Lock()
	defer q.freeMu.Unlock()
	q.free = append(q.free, h)
}

// Start begins an asynchronous all-reduce of x. It returns immediately unless Options.Queue operations are already
// queued on the lane. A lane runs its operations in the order in which they were started, so a blocking call first
// waits for earlier asynchronous ones. The lane owns x until [Handle.Wait] returns.
func (l *Lane) Start(x kernels.Vector, op kernels.Op) *Handle { return l.StartNamed("", x, op) }

// StartNamed is like Start, but labels the operation in errors with name, such as "bucket conv2.w".
func (l *Lane) StartNamed(name string, x kernels.Vector, op kernels.Op) *Handle {
	q := &l.queue
	h := q.get(l)
	h.x, h.call = x, call{kind: allReduce, typ: x.Type, op: op, size: len(x.Bytes), name: name}

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		h.err = l.wrap(&h.call, h.call.tag(0, 0), fault{-1, errClosed})
		h.done <- struct{}{}
		return h
	}
	if !q.open {
		q.open = true
		q.living.Go(func() { l.work() })
	}
	q.pending.Add(1)
	q.tasks <- h
	return h
}

// work runs the lane's queued asynchronous all-reduces in order, until the queue is closed.
func (l *Lane) work() {
	q := &l.queue
	for h := range q.tasks {
		l.mu.Lock()
		h.err = l.allReduce(&h.call, h.x)
		l.mu.Unlock()
		if q.pending.Add(-1) == 0 {
			q.idleMu.Lock()
			q.idle.Broadcast()
			q.idleMu.Unlock()
		}
		h.done <- struct{}{}
	}
}

// drain waits until all pending operations are complete.
func (q *queue) drain() {
	if q.pending.Load() == 0 {
		return
	}
	q.idleMu.Lock()
	defer q.idleMu.Unlock()
	for q.pending.Load() != 0 {
		q.idle.Wait()
	}
}

func (q *queue) close() {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.tasks)
	}
	q.mu.Unlock()
	q.living.Wait()
}
