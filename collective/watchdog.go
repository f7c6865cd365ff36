package collective

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/internal/ranktree"
	"github.com/gorun-ml/gorun/collective/transport"
)

// watchInterval is the period of the watchdog's timer. A rank that is blocked in an operation reports it to its
// peers after 2, 4, 8, … periods.
const watchInterval = 50 * time.Millisecond

// The watchdog detects ranks that run different operations when no frame with a wrong tag arrives to reveal it.
// That happens in two cases: all ranks are waiting for frames that the others never send, or some ranks have
// finished an operation that others are still in.
//
// A rank that has been blocked for a while reports its operation to all ranks, along the tree of package ranktree. A
// rank that started a different operation at the same sequence number of that lane closes the mesh, with an error
// that names both operations. While operations complete promptly, the only costs are recording each operation and
// running a timer.
type watchdog struct {
	core  *core
	size  int
	began time.Time // origin of the recorded times

	armed atomic.Bool   // the timer is running
	wake  chan struct{} // capacity 1; starts the timer
	stop  chan struct{}
	done  sync.WaitGroup
	links []*link // to this rank's neighbors in the tree

	mu      sync.Mutex
	records map[recordKey]*record
	relayed map[recordKey]*[relayedLen]relayedReport // the last reports relayed for each lane, by sequence number
	found   []*record
}

type recordKey struct {
	group uint64
	lane  uint32
}

// historyLen is the number of recent operations that the watchdog remembers per lane.
const historyLen = 256

// relayedLen is the number of consecutive operations in which ranks can be blocked without their reports being
// relayed repeatedly.
const relayedLen = 8

// A relayedReport is a report that this rank has passed on, if valid is set.
type relayedReport struct {
	report
	valid bool
}

// A record holds the current and recent operations of one lane, for the watchdog and the flight recorder.
type record struct {
	key   recordKey
	where string // names the lane in error messages
	alone bool   // not a collective, so it is never reported to peers

	mu    sync.Mutex
	tags  [historyLen]transport.Tag // indexed by sequence number
	spans [historyLen]span          // indexed like tags
	begun uint32                    // number of operations started
	busy  bool
	ticks int // timer ticks since the current operation started
}

// A report is the message by which one rank's watchdog tells the other ranks which operation the rank is blocked
// in.
type report struct {
	rank int
	key  recordKey
	tag  transport.Tag
}

func newWatchdog(c *core, size int) *watchdog {
	w := &watchdog{
		core: c, size: size, began: time.Now(),
		wake: make(chan struct{}, 1), stop: make(chan struct{}),
		records: map[recordKey]*record{}, relayed: map[recordKey]*[relayedLen]relayedReport{},
	}
	if size < 2 {
		return w
	}
	parent, children := ranktree.Of(c.rank, size)
	if parent >= 0 {
		w.links = append(w.links, &link{peer: parent})
	}
	for _, child := range children {
		w.links = append(w.links, &link{peer: child})
	}
	for _, l := range w.links {
		w.done.Go(func() { w.listen(l) })
	}
	w.done.Go(w.tick)
	return w
}

// add creates and registers the record of operations for one lane of a communicator. where names the lane in error
// messages.
func (w *watchdog) add(group uint64, lane int, where string) *record {
	return w.register(&record{key: recordKey{group, uint32(lane)}, where: where})
}

// register makes r visible to the watchdog and to Flight until remove is called.
func (w *watchdog) register(r *record) *record {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.records[r.key] = r
	return r
}

func (w *watchdog) remove(r *record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.records, r.key)
	delete(w.relayed, r.key)
}

// begin records that a lane has started the operation with the given tag.
func (w *watchdog) begin(r *record, tag transport.Tag, name string) {
	now := time.Since(w.began)
	r.mu.Lock()
	r.tags[tag.Seq%historyLen] = tag
	r.spans[tag.Seq%historyLen] = span{begun: now, step: w.core.step.Load(), name: name}
	r.begun = tag.Seq + 1
	r.busy, r.ticks = true, 0
	r.mu.Unlock()
	if !w.armed.Load() && w.armed.CompareAndSwap(false, true) {
		w.wake <- struct{}{}
	}
}

// end records that the lane's current operation has completed or failed.
func (w *watchdog) end(r *record, failed bool) {
	now := time.Since(w.began)
	r.mu.Lock()
	r.busy = false
	s := &r.spans[(r.begun-1)%historyLen]
	if !failed {
		s.ended, s.over = now, true
	}
	r.mu.Unlock()
}

// tick is the watchdog's timer loop. While any operation is in progress, it checks for blocked operations every
// watchInterval. It returns when the watchdog stops.
func (w *watchdog) tick() {
	timer := time.NewTimer(watchInterval)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-w.wake:
			timer.Reset(watchInterval)
		case <-timer.C:
			if w.check() {
				timer.Reset(watchInterval)
				continue
			}
			w.armed.Store(false)
			// A lane that has just started an operation may still have seen the timer as armed.
			if w.busy() && w.armed.CompareAndSwap(false, true) {
				timer.Reset(watchInterval)
			}
		}
	}
}

// check sends reports for operations that have been blocked for a long time. It reports whether any lane is busy.
func (w *watchdog) check() bool {
	busy := false
	for _, r := range w.all() {
		r.mu.Lock()
		if r.busy {
			busy = true
			r.ticks++
		}
		// Skip the first tick, which may fire right after the operation starts.
		late := r.busy && !r.alone && r.ticks >= 2 && r.ticks&(r.ticks-1) == 0
		due := report{rank: w.core.rank, key: r.key, tag: r.tags[(r.begun-1)%historyLen]}
		r.mu.Unlock()
		if late {
			w.forward(due, nil)
		}
	}
	return busy
}

func (w *watchdog) busy() bool {
	for _, r := range w.all() {
		r.mu.Lock()
		busy := r.busy
		r.mu.Unlock()
		if busy {
			return true
		}
	}
	return false
}

// all returns the operation records of all registered lanes. The slice is valid until the next call. Only the timer
// goroutine may call it.
func (w *watchdog) all() []*record {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = w.found[:0]
	for _, r := range w.records {
		w.found = append(w.found, r)
	}
	return w.found
}

// forward sends r, a report of a blocked operation, on all links except the one that it came from.
func (w *watchdog) forward(r report, from *link) {
	for _, l := range w.links {
		if l != from {
			l.send(r)
		}
	}
}

// handle compares a peer's report of a blocked operation with this rank's current and past operations, and fails
// the mesh if they differ. Otherwise it relays the report.
func (w *watchdog) handle(r report, from *link) {
	w.mu.Lock()
	mine := w.records[r.key]
	pass := false
	if len(w.links) > 1 {
		if w.relayed[r.key] == nil {
			w.relayed[r.key] = new([relayedLen]relayedReport)
		}
		// Many ranks may be blocked in the same operation. Relaying one rank's reports is enough.
		last := &w.relayed[r.key][r.tag.Seq%relayedLen]
		if pass = !last.valid || last.tag != r.tag || last.rank == r.rank; pass {
			*last = relayedReport{report: r, valid: true}
		}
	}
	w.mu.Unlock()
	if mine != nil {
		if tag, ok := mine.at(r.tag.Seq); ok && !same(tag, r.tag) {
			m := &transport.MismatchError{Self: w.core.rank, Want: tag, Peer: r.rank, Got: r.tag}
			w.core.fail(&disagreement{text: differ(mine.where, m), err: m})
			return
		}
	}
	if pass {
		w.forward(r, from)
	}
}

// at returns the tag of the lane's operation seq, if that operation has started and is still retained.
func (r *record) at(seq uint32) (transport.Tag, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	back := r.begun - seq
	if back == 0 || back > historyLen {
		return transport.Tag{}, false
	}
	return r.tags[seq%historyLen], true
}

// close stops the watchdog's goroutines. It also sends each linked peer a goodbye, which stops that peer's
// goroutine for the link.
func (w *watchdog) close() {
	if w.size < 2 {
		return
	}
	close(w.stop)
	for _, l := range w.links {
		l.leave()
	}
	w.done.Wait()
}

// frameBytes is the length of a watchdog report on the wire. The fields and their sizes in bytes are:
//
//	rank 4 · lane 4 · group 8 · tag 20
//
// Reports do not use the tag's Step field. A nonzero Step therefore marks a goodbye, the last message on a link.
const (
	frameBytes = reportTag + transport.TagBytes
	reportTag  = 16
)

func (r report) put(b []byte) {
	le := binary.LittleEndian
	le.PutUint32(b, uint32(r.rank))
	le.PutUint32(b[4:], r.key.lane)
	le.PutUint64(b[8:], r.key.group)
	r.tag.Put((*[transport.TagBytes]byte)(b[reportTag:]))
}

func readReport(b []byte) (r report, leaves bool) {
	le := binary.LittleEndian
	r.rank = int(le.Uint32(b))
	r.key = recordKey{lane: le.Uint32(b[4:]), group: le.Uint64(b[8:])}
	r.tag = transport.TagOf((*[transport.TagBytes]byte)(b[reportTag:]))
	return r, r.tag.Step != 0
}
