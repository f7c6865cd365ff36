package journal

import "time"

const (
	// alike is how far clocks of hosts may be apart for times to stay as they were told.
	alike = 0.1
	// trusted is for how long the quickest report says how far a clock is behind: it may be set meanwhile.
	trusted = 30.0
)

// Clocks is how far the clocks of hosts are behind the job's, by name. What a report takes to come counts
// too: the least of it in a while.
type Clocks map[string]*lag

type lag struct {
	least, before float64 // seconds, now and in the time before
	since         float64
}

// Job is when something was by the job's clock, that was at t by a host's. It is told at now.
func (c Clocks) Job(host string, t float64, now time.Time) float64 {
	at := unixSeconds(now)
	behind := at - t
	l := c[host]
	switch {
	case l == nil:
		if len(c) >= maxOpen { // of hosts that are no more
			clear(c)
		}
		l = &lag{least: behind, before: behind, since: at}
		c[host] = l
	case at-l.since > trusted:
		*l = lag{least: behind, before: l.least, since: at}
	}
	l.least = min(l.least, behind)
	if off := min(l.least, l.before); off > alike || off < -alike {
		return t + off
	}
	return t
}
