package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// inherit takes over the job agents that a daemon which was killed has left. It comes before anybody can
// ask for slots.
func (d *Daemon) inherit() {
	if d.o.Runtime == "" {
		return
	}
	var left []*claim
	var err error
	if d.claims, left, err = openClaims(d.o.Runtime, d.o.Name, d.o.Key); err != nil {
		d.o.Warn(fmt.Sprintf("%v: if this agent is killed, the next one offers slots that jobs still use", err))
		return
	}
	for _, l := range left {
		d.children[&child{claim: l, giveUp: d.ledger.hold(l.Hold, l.since), done: make(chan struct{})}] = true
		d.free -= l.Slots
		d.jobs++
	}
	if d.jobs > 0 {
		d.o.Log(fmt.Sprintf("%s of an agent that was killed still run here, with %s", words.Plural(d.jobs, "job agent"), words.Plural(d.o.Slots-d.free, "slot")))
	}
}

// inherited are those job agents, as long as there are no others.
func (d *Daemon) inherited() []*child {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.children))
}

// mind stays with a job agent that was inherited, to its end. That comes with the end of ctx at the latest.
func (d *Daemon) mind(ctx context.Context, c *child) {
	go func() { // ends with the job agent, however long the kernel holds it
		tick := time.NewTicker(claimLook)
		defer tick.Stop()
		for c.lives() {
			<-tick.C
		}
		d.leftBy(c)
		close(c.done)
	}()
	select {
	case <-c.done:
	case <-ctx.Done():
		d.finish(c)
	}
}

// lives says whether a job agent that was inherited is still there.
func (c *child) lives() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = c.gone || !c.claim.held()
	return !c.gone
}

// leftBy gives the slots of a job agent back that has ended. Who hears that none are held finds them free.
func (d *Daemon) leftBy(c *child) {
	d.mu.Lock()
	delete(d.children, c) // so its claim shrinks no more
	d.mu.Unlock()
	c.claim.drop()
	d.give(c.claim.Slots)
	c.giveUp()
}

// finish ends a job agent, and says whether it is gone.
func (d *Daemon) finish(c *child) bool {
	if c.end(d.o.Grace, d.kill) {
		return true
	}
	d.o.Warn(fmt.Sprintf("job agent (pid %d) can't be killed, waiting in the kernel", c.claim.PID))
	return false
}
