package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// inherit adopts the job agents that a killed daemon left behind. It must run before any client can request slots.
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
		d.children[&child{claim: l, releaseHold: d.ledger.hold(l.Hold, l.since), done: make(chan struct{})}] = true
		d.free -= l.Slots
		d.jobs++
	}
	if d.jobs > 0 {
		d.o.Log(fmt.Sprintf("%s left by a killed agent still running here, using %s", words.Plural(d.jobs, "job agent"), words.Plural(d.o.Slots-d.free, "slot")))
	}
}

// inherited returns the job agents that were adopted from a killed daemon. It must be called before any new job
// agent starts.
func (d *Daemon) inherited() []*child {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.children))
}

// superviseInherited waits for a job agent that was adopted from a killed daemon to exit, and stops it when ctx is
// done.
func (d *Daemon) superviseInherited(ctx context.Context, c *child) {
	go func() { // exits when the job agent does, however long the kernel blocks that
		tick := time.NewTicker(claimPoll)
		defer tick.Stop()
		for c.alive() {
			<-tick.C
		}
		d.childExited(c)
		close(c.done)
	}()
	select {
	case <-c.done:
	case <-ctx.Done():
		d.finish(c)
	}
}

// alive reports whether a job agent that was adopted from a killed daemon is still running.
func (c *child) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = c.gone || !c.claim.held()
	return !c.gone
}

// childExited frees the slots of a job agent that has exited. It removes the job from the ledger (the record of
// which jobs hold slots) last. A client that no longer sees the job there can thus rely on the slots being free.
func (d *Daemon) childExited(c *child) {
	d.mu.Lock()
	delete(d.children, c) // prevents further shrinking of its claim
	d.mu.Unlock()
	c.claim.drop()
	d.release(c.claim.Slots)
	c.releaseHold()
}

// finish stops a job agent and reports whether it has exited.
func (d *Daemon) finish(c *child) bool {
	if c.end(d.o.Grace, d.kill) {
		return true
	}
	d.o.Warn(fmt.Sprintf("job agent (pid %d) can't be killed, blocked in the kernel", c.claim.PID))
	return false
}
