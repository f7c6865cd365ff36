package cluster

import (
	"context"
	"fmt"
)

// Presence is what a host has of one job.
type Presence struct {
	Keepers int  `json:"keepers"` // processes that live, whether they answer or not
	Slots   int  `json:"slots"`
	Ended   bool `json:"ended"` // the host knows how the job has ended
}

// presence counts the processes that were started for a job.
func (d *Daemon) presence(job string) *Presence {
	p := new(Presence)
	d.mu.Lock()
	for c := range d.children {
		switch {
		case c.claim.Job != job:
		case c.claim.Slots == 0:
			p.Keepers++
		default:
			p.Slots += c.claim.Slots
		}
	}
	d.mu.Unlock()
	p.Ended = len(d.past(job).Past) > 0 // after counting, because keepers write it before they end
	return p
}

// Census asks all hosts what they have of a job. It fails if one doesn't tell.
func (c *Client) Census(ctx context.Context, job string) (map[string]Presence, error) {
	answers, errs := make([]answer, len(c.hosts)), make([]error, len(c.hosts))
	c.each(func(i int, h HostInfo) { answers[i], errs[i] = c.call(ctx, h.Name, request{Census: job}) })
	all := map[string]Presence{}
	for i, h := range c.hosts {
		switch {
		case !c.Suits(h): // it can have nothing of this gorun
			continue
		case errs[i] != nil:
			return nil, fmt.Errorf("host %s: %w", h.Name, errs[i])
		case answers[i].Presence == nil:
			return nil, fmt.Errorf("host %s: its answer is one to another question", h.Name)
		}
		all[h.Name] = *answers[i].Presence
	}
	return all, nil
}
