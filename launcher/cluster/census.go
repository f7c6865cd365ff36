package cluster

import (
	"context"
	"fmt"
)

// Presence counts a job's coordinator processes and slots on one host.
type Presence struct {
	Keepers int  `json:"keepers"` // live coordinator processes, responsive or not
	Slots   int  `json:"slots"`
	Ended   bool `json:"ended"` // the host has a record of how the job ended
}

// presence counts the coordinator processes and slots that a job has on this host.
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
	p.Ended = len(d.past(job).Past) > 0 // checked after counting, because coordinators write the record before they exit
	return p
}

// Census returns how many coordinator processes and slots a job has on each host, by host name. It fails if any
// host does not respond.
func (c *Client) Census(ctx context.Context, job string) (map[string]Presence, error) {
	answers, errs := make([]response, len(c.hosts)), make([]error, len(c.hosts))
	c.each(func(i int, h HostInfo) { answers[i], errs[i] = c.call(ctx, h.Name, request{Census: job}) })
	all := map[string]Presence{}
	for i, h := range c.hosts {
		switch {
		case !c.Suits(h): // the host cannot run jobs of this gorun version
			continue
		case errs[i] != nil:
			return nil, fmt.Errorf("host %s: %w", h.Name, errs[i])
		case answers[i].Presence == nil:
			return nil, fmt.Errorf("host %s: unexpected response type", h.Name)
		}
		all[h.Name] = *answers[i].Presence
	}
	return all, nil
}
