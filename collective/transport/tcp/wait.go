package tcp

import (
	"net"
	"runtime"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

const (
	// If every rank has its own core, a waiter spins without yielding for keepFor, which is a few loopback round
	// trips. It then keeps polling, but yields, until spinFor. That limit is long because once one rank sleeps, its
	// wakeup latency makes the peer sleep too.
	keepFor  = 15 * time.Microsecond
	spinFor  = time.Millisecond
	spinTurn = 8 // polls between clock reads

	// goschedEvery controls how often a waiter yields to other goroutines. It does so rarely, because each time Go
	// may wake an idle thread, which takes a core from the ranks for a while.
	goschedEvery = 32

	// If ranks share cores, a waiter yields the CPU this many times before it sleeps. Usually the awaited peer is
	// runnable, and yielding avoids a kernel wakeup.
	yieldTimes = 100
)

// A spinPolicy describes how a goroutine that waits for a lane busy-waits before it sleeps.
type spinPolicy struct {
	spin   time.Duration // how long to spin
	yields int           // how many times to yield, if spin is 0
}

// spinPolicy returns the busy-wait policy for a rank. crowded is true if the machine has too few cores to give the
// rank its own.
func (c *Config) spinPolicy(crowded bool) spinPolicy {
	switch {
	case c.Spin > 0:
		return spinPolicy{spin: c.Spin}
	case c.Spin < 0:
		return spinPolicy{}
	case crowded:
		return spinPolicy{yields: yieldTimes}
	default:
		return spinPolicy{spin: spinFor}
	}
}

// Crowded reports whether this machine has more ranks than cores, or GOMAXPROCS is 1. In that case, a busy wait
// takes CPU time from the ranks that it is waiting for.
func (m *Mesh) Crowded() bool { return m.near+1 > m.fabric.c.Cores || runtime.GOMAXPROCS(0) == 1 }

// countLocalPeers returns the number of peers on this machine. That includes peers with this fabric's IP address,
// and peers in another network namespace of the machine.
func countLocalPeers(peers map[int]transport.Peer, host, addr string) (n int) {
	own, _, _ := net.SplitHostPort(addr)
	machine, _, _ := strings.Cut(host, transport.HostSeparator)
	for _, p := range peers {
		ip, _, _ := net.SplitHostPort(p.Addr)
		theirs, _, _ := strings.Cut(p.Host, transport.HostSeparator)
		if theirs == machine || ip == own {
			n++
		}
	}
	return n
}

// Wait blocks until a flow in w may be able to make progress.
func (m *Mesh) Wait(w *transport.Waiting) error {
	again, err := m.Again(w)
	if again || err != nil {
		return err
	}
	return m.Sleep(w, Bell{})
}

// Again performs one iteration of a busy wait. It reports whether the caller should poll the flows again rather
// than sleep.
func (m *Mesh) Again(w *transport.Waiting) (bool, error) {
	for _, flows := range [][]transport.Flow{w.Out, w.In} {
		for _, f := range flows {
			if l, ok := f.(*lane); ok && !l.taken.Load() {
				if err := l.take(); err != nil {
					return false, err
				}
			}
		}
	}
	if m.over.Load() {
		return false, m.Err()
	}
	return m.spinPolicy.again(w), nil
}

// again performs one iteration of a busy wait, and reports whether to keep polling.
func (p spinPolicy) again(w *transport.Waiting) bool {
	w.Tries++
	if p.spin == 0 {
		if w.Tries > p.yields {
			return false
		}
		yield()
		if w.Tries%goschedEvery == 0 {
			runtime.Gosched()
		}
		return true
	}
	if w.Tries%spinTurn != 1 {
		return true
	}
	now := time.Now()
	if w.Tries == 1 {
		w.Since = now
		return true
	}
	past := now.Sub(w.Since)
	if past > p.spin {
		w.Tries-- // read the clock again on the next call
		return false
	}
	if past > keepFor {
		yield() // there may be fewer cores than reported
	}
	if w.Tries%(spinTurn*goschedEvery) == 1 {
		runtime.Gosched()
	}
	return true
}

// A Bell lets another transport bound or interrupt [Mesh.Sleep]. Sleep returns early when the file descriptor
// Descriptor becomes readable, or when the timeout Limit expires.
type Bell struct {
	Descriptor int // 0 for none
	Limit      time.Duration
}

// Sleep blocks until one of this mesh's flows in w may be able to make progress, bell.Descriptor becomes readable,
// or bell.Limit expires. It ignores flows of other transports.
func (m *Mesh) Sleep(w *transport.Waiting, bell Bell) error {
	var set pollSet
	return m.pollAndRelease(&set, m.hold(&set, w), bell)
}

// hold adds the TCP lanes in w to the poll set. Their descriptors stay open for as long as they are in the set.
func (m *Mesh) hold(set *pollSet, w *transport.Waiting) error {
	for _, f := range w.Out {
		if l, ok := f.(*lane); ok {
			if err := set.add(l, true); err != nil {
				return err
			}
		}
	}
	for _, f := range w.In {
		if l, ok := f.(*lane); ok {
			if err := set.add(l, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// sleepLanes is like Sleep for one outgoing and one incoming lane. Either may be nil.
func (m *Mesh) sleepLanes(out, in *lane) error {
	var set pollSet
	var err error
	if out != nil {
		err = set.add(out, true)
	}
	if in != nil && err == nil {
		err = set.add(in, false)
	}
	return m.pollAndRelease(&set, err, Bell{})
}

// pollAndRelease sleeps until a lane in set is ready, and then releases the lanes' descriptors. If err, the error
// from building the set, is not nil, it only releases them and returns err.
func (m *Mesh) pollAndRelease(set *pollSet, err error, bell Bell) error {
	if err == nil {
		err = set.sleep(bell)
		if m.over.Load() {
			err = m.Err()
		}
	}
	for _, l := range set.lanes[:set.n] {
		l.use.RUnlock()
	}
	return err
}
