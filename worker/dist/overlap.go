package dist

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// overlap all-reduces copies of a machine's gradients while its backward pass continues:
//
//	program   end of step ── RunAll ─┬────┬────┬─ other code ── Step: are the gradients those that were sent?
//	sender                           └ b2 └ b1 └ b0 ───────────┘
//
// RunAll is not collective, and the program may still change the gradients. The sums are therefore speculative. At the
// end of a step, the ranks agree to all-reduce all buckets before their next collective call, whatever the program does
// until then. Solver.Step uses the sums only if every rank still has exactly what it sent, and otherwise sums again.
type overlap struct {
	link     *link
	minBytes int // of a bucket
	overlapPlan

	started  bool // the ranks have agreed to send, and no solver has used the sums yet
	sending  bool // offer accepts gradients
	share    float64
	offered  map[*variable]bool
	missing  []int // by bucket: gradients that have not been offered
	released int   // the number of buckets in order that the sender has been given
	sent     []byte
	sums     []byte

	queue   chan int // buckets for the sender
	pending sync.WaitGroup
	sender  sync.WaitGroup
	hits    int // solver calls that have used the sums
}

// overlapPlan is the part of overlap that is the same on all ranks. It changes only in collective calls, and is valid for
// one generation.
type overlapPlan struct {
	generation uint64
	layout     *bucketLayout // of the first solver call in a step
	order      []int
	// Unused sums waste bandwidth, so each miss in a row doubles the number of steps without overlap.
	backoff, skip int
}

const maxBackoff = 1024

// plan prepares to send the buckets of layout in later steps, in rank 0's order. It is collective.
func (o *overlap) plan(s session, layout *bucketLayout) (err error) {
	if o.generation != s.Generation() {
		o.overlapPlan, o.started = overlapPlan{generation: s.Generation()}, false
	}
	if o.layout == nil || !slices.Equal(o.layout.params, layout.params) {
		o.abandonSums()
		o.layout = layout
		o.order, err = transfer.Value(s.comm, 0, layout.completionOrder())
	}
	return err
}

// start agrees to send the gradients of the next pass. All ranks must call it at the end of the same step, and call
// finish before they communicate again.
func (o *overlap) start(s session) {
	if o.generation != s.Generation() || len(o.order) < 2 {
		return
	}
	o.abandonSums()
	if o.skip > 0 {
		o.skip--
		return
	}
	if cap(o.queue) < len(o.order) {
		o.stop()
		queue := make(chan int, len(o.order))
		o.queue, o.offered = queue, make(map[*variable]bool)
		o.sender.Go(func() { o.send(queue) })
	}
	o.started, o.sending, o.share, o.released = true, true, 1/float64(s.Size()), 0
	size := o.layout.bytes
	o.sent, o.sums, o.missing = reserve(o.sent, size)[:size], reserve(o.sums, size)[:size], resize(o.missing, len(o.order))
	clear(o.offered)
	clear(o.missing)
	for _, slot := range o.layout.slots {
		o.missing[slot.bucket]++
	}
}

// abandonSums counts a miss if the last sums were not used.
func (o *overlap) abandonSums() {
	if o.started {
		o.backoff = min(2*o.backoff+1, maxBackoff)
		o.started, o.skip = false, o.backoff
	}
}

// offer copies the gradient of v, and sends the buckets that are complete.
func (o *overlap) offer(v *variable, grad kernels.Vector) {
	if !o.sending || o.offered[v] {
		return
	}
	slot, planned := o.layout.slots[v]
	if !planned {
		return
	}
	copy(slot.in(o.sent).Bytes, grad.Bytes)
	o.offered[v] = true
	o.missing[slot.bucket]--
	for o.released < len(o.order) && o.missing[o.order[o.released]] == 0 {
		o.releaseNext()
	}
}

func (o *overlap) releaseNext() {
	o.pending.Add(1)
	o.queue <- o.order[o.released]
	o.released++
}

// finish sends the remaining buckets as they are, and waits for all sums. The caller must not hold the session.
func (o *overlap) finish() {
	for o.released < len(o.order) {
		o.releaseNext()
	}
	o.sending = false
	o.pending.Wait()
}

// send is the sender's goroutine. A failure ends the generation, and with it the validity of the sums.
func (o *overlap) send(queue <-chan int) {
	for i := range queue {
		bucket := o.layout.buckets[i]
		appendScaled(o.sums[:bucket.start], bucket.in(o.sent), o.share)
		_, _ = o.link.try(func(s session) error {
			if s.Generation() != o.generation {
				return nil
			}
			s.Waiting(true)
			defer s.Waiting(false)
			return s.comm.AllReduce(bucket.in(o.sums), kernels.Sum)
		})
		o.pending.Done()
	}
}

// stop ends the sender. All buckets must be sent, or the job must have ended.
func (o *overlap) stop() {
	if o.queue != nil {
		close(o.queue)
		o.sender.Wait()
		o.queue, o.sending = nil, false
	}
}

// hasSent reports whether the gradients of params are those that this rank sends in this pass.
func (o *overlap) hasSent(params []parameter) bool {
	return o.started && o.layout.holds(params) && !slices.ContainsFunc(params, func(p parameter) bool {
		return !bytes.Equal(p.grad.Bytes, o.layout.slots[p.variable].in(o.sent).Bytes)
	})
}

// take returns the sums in exchange for memory, or nil if they are from another generation or have another weight.
// hasSent must be true on all ranks.
func (o *overlap) take(s session, share float64, memory []byte) (sums []byte) {
	if !o.started || o.generation != s.Generation() || o.share != share {
		return nil
	}
	sums, o.sums = o.sums, memory
	o.started, o.backoff = false, 0
	o.hits++
	return sums
}

// sumGradients returns the packed sum of share times the gradients of a solver call, or nothing on a single rank. It is
// collective.
func (l *loop) sumGradients(s session, all signals, solver *Solver, params []parameter, share float64) ([]byte, error) {
	j, o := l.job, &l.job.overlap
	overlaps := all.flags[flagMachine] && s.overlaps
	if overlaps && !solver.layout.holds(params) {
		solver.layout = newBucketLayout(params, o.minBytes)
	}
	if !overlaps || solver.layout == nil {
		return l.sum(s, solver.scratch.grads, share)
	}
	if !all.flags[flagUnsent] {
		if sums := o.take(s, share, j.snapshot.journal.memory()); sums != nil {
			return sums, nil
		}
	}
	if first := len(l.pass.updated) == len(params); first {
		if err := o.plan(s, solver.layout); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	sums, err := solver.layout.sum(s.comm, params, share, j.snapshot.journal.memory())
	l.pass.outcome.Comm += time.Since(began)
	return sums, err
}
