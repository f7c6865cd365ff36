package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// A shrinkRequest reduces a job agent's slots to Slots. It is idempotent.
type shrinkRequest struct {
	Job   string `json:"job"`
	Agent string `json:"agent"`
	Slots int    `json:"slots"`
}

// Shrink reduces the slots that a job's agent holds on a host to the given number, and frees the rest.
func (c *Client) Shrink(ctx context.Context, host, job, agent string, slots int) error {
	_, err := c.call(ctx, host, request{Shrink: &shrinkRequest{job, agent, slots}})
	return err
}

// shrink frees some of the slots of a running job agent.
func (d *Daemon) shrink(r shrinkRequest) response {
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
		c.releaseHold()
		c.releaseHold = d.ledger.hold(l.Hold, time.Now())
		d.offerChanged()
	}
	return response{}
}
