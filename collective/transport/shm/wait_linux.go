package shm

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A call is the state of a goroutine that may block on shared memory. It lets a closing mesh wake that goroutine
// and wait for it. Each transport.Board has one, and so does each direction of a shared-memory connection.
type call struct {
	busy   atomic.Bool // the caller may be accessing shared memory
	asleep atomic.Pointer[flag]
	until  unix.Timespec
}

// A wait describes the condition that a blocked call waits for: a counter (w) in the shared memory of a peer (from)
// reaches the value target.
type wait struct {
	from   *localPeer
	w      *word
	sleep  *flag
	target uint64
	clock  bool // w is a clock: its low half wraps around, and its high half is the generation
}

func (w *wait) over() bool { return reached(w.w.Load(), w.target, w.clock) }

func reached(now, target uint64, clock bool) bool {
	if clock {
		return now>>32 == target>>32 && int32(uint32(now)-uint32(target)) >= 0
	}
	return now >= target
}

const (
	spinsPerCheck = 64 // spins between clock reads

	crowdedPauses = 10  // spins before yielding
	crowdedYields = 200 // yields before sleeping
)

// idle performs iteration i of a busy wait. It returns false when the caller should sleep instead.
func (m *Mesh) idle(i int, start *time.Time) bool {
	switch {
	case m.together: // the peer may be a goroutine that needs this thread
		runtime.Gosched()
		return i < crowdedYields
	case m.crowded:
		if i < crowdedPauses {
			pause()
			return true
		}
		yield()
		if i%spinsPerCheck == 0 {
			runtime.Gosched()
		}
		return i < crowdedPauses+crowdedYields
	}
	// Don't yield the CPU. The OS scheduler would queue this rank behind unrelated processes.
	pause()
	if i%spinsPerCheck != 0 {
		return true
	}
	if start.IsZero() {
		*start = time.Now()
		return true
	}
	if i%(16*spinsPerCheck) == 0 {
		runtime.Gosched()
	}
	return time.Since(*start) < m.fabric.c.Spin
}

// await blocks until w is satisfied, the peer leaves, or the mesh closes.
func (m *Mesh) await(c *call, w wait) error {
	c.busy.Store(true)
	defer c.busy.Store(false)
	if m.ended.Load() { // w's memory may have been unmapped before busy was set
		return m.inner.Err()
	}
	var start time.Time
	for i := 1; !w.over(); i++ {
		if m.ended.Load() {
			return m.inner.Err()
		}
		if m.idle(i, &start) {
			continue
		}
		gone := m.gone(w.from)
		w.sleep.Store(dozing)
		switch {
		case w.over():
			return nil
		case gone:
			return m.departed(w.from)
		}
		c.asleep.Store(w.sleep)
		if !m.ended.Load() && !m.gone(w.from) {
			c.until = unix.NsecToTimespec(int64(m.fabric.c.Nap))
			sleepOn(w.sleep, &c.until)
		}
		c.asleep.Store(nil)
	}
	return nil
}

// gone reports whether a local peer has left the generation cleanly.
func (m *Mesh) gone(from *localPeer) bool { return from.head().left.Load() >= m.gen }

// departed returns the error for a call that needs a peer that has left.
func (m *Mesh) departed(from *localPeer) error {
	return &transport.PeerError{Rank: from.Rank, Host: from.Host, Err: fmt.Errorf(
		"%w: it has left generation %d", transport.ErrLost, m.gen)}
}

// The values of a sleep flag in shared memory: no peer is sleeping, a peer sleeps on the flag's futex, or a peer
// sleeps on its wakeup pipe (see bell).
const (
	awake uint32 = iota
	dozing
	atBell
)

// notify wakes the peers that sleep on the given flag, after the shared word that they wait for has changed. A
// sleeper sets the flag, rechecks the word, and sleeps only while the flag is set. No wakeup is lost: either the
// sleeper sees the change, or notify sees the flag and clears it.
func notify(sleep *flag) {
	if sleep.Load() != awake && sleep.Swap(awake) == dozing {
		wake(sleep)
	}
}

// notify wakes the lane's peer if the given flag shows that it is asleep. The peer may be sleeping on the futex or
// on its wakeup pipe. The package-level function notify handles only the futex.
func (l *lane) notify(sleep *flag) {
	if sleep.Load() == awake {
		return
	}
	switch sleep.Swap(awake) {
	case dozing:
		wake(sleep)
	case atBell:
		l.peer.wakeAt(l.theirs)
	}
}

// wakeAll wakes this rank's blocked calls so that they see that the mesh has closed.
func (m *Mesh) wakeAll() {
	m.mu.Lock()
	calls := m.calls()
	m.mu.Unlock()
	m.fabric.bells.ring()
	for _, c := range calls {
		for f := c.asleep.Load(); f != nil; f = c.asleep.Load() {
			wake(f)
			runtime.Gosched() // the woken goroutine may need this thread
		}
	}
}

// settle waits until no call is accessing shared memory. The mesh must be closed.
func (m *Mesh) settle() {
	m.mu.Lock()
	calls := m.calls()
	m.mu.Unlock()
	for _, c := range calls {
		for c.busy.Load() {
			runtime.Gosched()
		}
	}
}

// calls returns the state of every caller that may be blocked on the mesh's shared memory: one per board and one
// per lane direction.
func (m *Mesh) calls() []*call {
	var calls []*call
	for _, b := range m.boards {
		if b != nil {
			calls = append(calls, &b.call)
		}
	}
	for _, l := range m.lanes {
		calls = append(calls, &l.sending, &l.receiving)
	}
	return calls
}
