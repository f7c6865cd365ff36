package collective

import (
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// Force makes c use the named algorithm for operation k at every size. All ranks must call it before they first use
// the operation.
func (c *Comm) Force(k topology.Kind, name string) error {
	n, err := topology.Find(k, name)
	if err != nil {
		return err
	}
	if k == topology.AllReduce {
		c.choice.forced = n.ID
	}
	for own := allReduce; own <= allToAllV; own++ {
		if own.contract() != k {
			continue
		}
		for i := range c.choice.made[own] {
			c.choice.made[own][i].Store(uint32(n.ID))
		}
	}
	return nil
}

// Shares reports whether c's all-reduces use shared memory.
func (c *Comm) Shares() bool { return c.shares }

// Costs returns the link costs that c assumes.
func (c *Comm) Costs() topology.Links { return *c.options.Links }

// Connected reports whether all of the watch's connections are established.
func (c *Comm) Connected() bool {
	for _, l := range c.core.watch.links {
		l.mu.Lock()
		there := l.conn != nil
		l.mu.Unlock()
		if !there {
			return false
		}
	}
	return true
}

// Noting returns a function that records the start and end of one operation on a single-rank communicator, and a
// function that closes the communicator.
func Noting() (note, end func()) {
	c := New(nil, topology.Uniform(1, 1), 0, Options{})
	l, seq := c.lanes[1], uint32(0)
	note = func() {
		c.core.watch.begin(l.record, transport.Tag{Seq: seq, Kind: uint8(allReduce), Bytes: 1 << 20}, "bucket conv2.w")
		c.core.watch.end(l.record, false)
		seq++
	}
	return note, func() { _ = c.Close() } // the test is over
}
