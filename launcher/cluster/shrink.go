package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// shrinkRequest says how many slots a job agent still needs. Repeating it changes nothing.
type shrinkRequest struct {
	Job   string `json:"job"`
	Agent string `json:"agent"`
	Slots int    `json:"slots"`
}

// Shrink frees all but so many of the slots that an agent of a job has on a host.
func (c *Client) Shrink(ctx context.Context, host, job, agent string, slots int) error {
	_, err := c.call(ctx, host, request{Shrink: &shrinkRequest{job, agent, slots}})
	return err
}

// shrink frees slots of a job agent that goes on running.
func (d *Daemon) shrink(r shrinkRequest) answer {
	if r.Slots < 1 {
		return refuse(usage("%d slots of host %s: want at least 1", r.Slots, d.o.Name))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.children {
		l := c.claim
		if l.Job != r.Job || l.Agent != r.Agent || l.Slots <= r.Slots {
			continue
		}
		freed := l.Slots - r.Slots
		if err := l.shrink(r.Slots); err != nil {
			d.o.Warn(fmt.Sprintf("%v: if this agent is killed, the next one offers %s too few", err, words.Plural(freed, "slot")))
		}
		d.free += freed
		c.giveUp()
		c.giveUp = d.ledger.hold(l.Hold, time.Now())
		d.note()
	}
	return answer{}
}
