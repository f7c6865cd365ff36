package parallel

import (
	"sync"
	"sync/atomic"
	"time"
)

// shared is the pool of this process.
var shared pool

// A pool divides a loop among its caller and some helpers. Each thread starts with an equal share of the items, so
// that consecutive loops over the same data find it in the same core's cache. A thread that has finished its share
// continues with the shares of the others. The caller therefore never waits for a helper to start.
type pool struct {
	callers atomic.Int32 // goroutines that are in a loop long enough to divide

	inUse   sync.Mutex // held by the caller whose loop the pool runs; guards the fields below
	loops   instances
	helpers []*Thread
	loop    task
	shares  []share
	grain   int // the fewest items that a thread takes at a time
}

// A task is a parallel loop as the pool sees it, without the type parameter of its argument. do runs the items [lo,
// hi).
type task interface{ do(t *Thread, lo, hi int) }

// A share is the range of loop items that is initially assigned to one thread. The items [next, end) have not been
// taken by any thread yet.
type share struct {
	next atomic.Int64
	end  int64
	_    [112]byte // keeps shares in separate cache lines
}

// run runs l for n items, on the caller and threads-1 helpers.
func (p *pool) run(l task, threads, n, grain int) {
	for len(p.helpers) < threads-1 {
		t := &Thread{pool: p, number: len(p.helpers) + 1}
		t.start = t.serve
		p.helpers = append(p.helpers, t)
	}
	if cap(p.shares) < threads {
		p.shares = make([]share, threads)
	}
	p.loop, p.shares, p.grain = l, p.shares[:threads], grain
	for i := range p.shares {
		p.shares[i].next.Store(int64(i) * int64(n) / int64(threads))
		p.shares[i].end = int64(i+1) * int64(n) / int64(threads)
	}
	for _, t := range p.helpers[:threads-1] {
		t.offer()
	}
	defer p.join()
	p.work(nil, 0)
}

// work runs items until none are left, starting with the given share. It takes half of a share's remaining items at
// a time, so that there are few ranges and the last ones are short (guided self-scheduling, Polychronopoulos and
// Kuck 1987).
func (p *pool) work(t *Thread, first int) {
	for i := range p.shares {
		s := &p.shares[(first+i)%len(p.shares)]
		for lo := s.next.Load(); lo < s.end; lo = s.next.Load() {
			hi := min(lo+max((s.end-lo)/2, int64(p.grain)), s.end)
			if s.next.CompareAndSwap(lo, hi) {
				p.loop.do(t, int(lo), int(hi))
			}
		}
	}
}

// join waits for the helpers that are working on the loop, and passes on a helper's panic.
func (p *pool) join() {
	var failure any
	for _, t := range p.helpers[:len(p.shares)-1] {
		t.wait()
		if failure == nil {
			failure = t.failure
		}
		t.failure = nil
	}
	if failure != nil {
		panic(failure)
	}
}

// A Thread identifies the helper that runs a range of a loop. It is nil for the caller of For.
//
// A helper's goroutine exits when it has had no work for a moment, and the next loop starts a new one. An idle pool
// thus has no goroutines and needs no Close, and no goroutine outlives a testing/synctest bubble.
type Thread struct {
	pool    *pool
	number  int
	start   func() // serve, bound once because a go statement with a receiver allocates
	state   atomic.Int32
	busy    sync.Mutex // held while the state is working
	failure any        // the value of a panic in the current loop
	scratch instances
}

// The states of a helper thread.
const (
	absent  = iota // has no goroutine
	idle           // polls for an offer
	offered        // may join the current loop, unless the caller withdraws the offer first
	working
)

// offer asks the helper thread t to work on the pool's current loop, and starts its goroutine if that is not
// running.
func (t *Thread) offer() {
	if t.state.Swap(offered) == absent {
		go t.start()
	}
}

// wait returns when the helper can no longer touch the current loop. If the helper takes long, wait blocks. That
// frees the caller's core for a helper that the operating system has descheduled.
func (t *Thread) wait() {
	if t.state.CompareAndSwap(offered, idle) || t.poll(working) {
		return
	}
	t.busy.Lock()
	defer t.busy.Unlock()
}

// serve is the goroutine of the helper thread t. It works on each loop that it is asked to join (see offer), and
// exits when it has been idle for pollTime.
func (t *Thread) serve() {
	for t.poll(idle) || !t.state.CompareAndSwap(idle, absent) {
		t.accept()
	}
}

// accept makes the helper thread t work on the pool's current loop, and records any panic. It does nothing if the
// loop's caller has already withdrawn its request for help.
func (t *Thread) accept() {
	t.busy.Lock()
	defer t.busy.Unlock()
	if !t.state.CompareAndSwap(offered, working) {
		return
	}
	defer func() {
		t.failure = recover()
		t.state.Store(idle)
	}()
	t.pool.work(t, t.number)
}

// Limits on how long a waiting thread spins. Spinning bridges the gaps between consecutive loops, because waking a
// sleeping thread takes about as long as a short loop.
const (
	pollTime = 200 * time.Microsecond
	maxPolls = 1 << 13 // ends the polling in a synctest bubble, where the clock stands still
)

// poll spins for up to pollTime while the helper is in the given state, and reports whether it has left that state.
func (t *Thread) poll(state int32) bool {
	began := time.Now()
	for i := 0; t.state.Load() == state; i++ {
		if i == maxPolls || time.Since(began) > pollTime {
			return false
		}
	}
	return true
}
