package journal

import "time"

const (
	// skewTolerance is the clock offset, in seconds, below which timestamps are not corrected.
	skewTolerance = 0.1
	// skewWindow is how many seconds an offset estimate stays valid, since a clock may be adjusted.
	skewWindow = 30.0
)

// Clocks estimates, by host name, how far each host's clock is behind the job's clock, which timestamps the arrival
// of the ranks' reports. An estimate is the smallest recent difference between a report's own timestamp and its
// arrival time, so it includes the minimum network latency.
type Clocks map[string]*lag

type lag struct {
	least, before float64 // smallest offset in seconds, in this window and the previous one
	since         float64
}

// Job converts t from a host's clock to the job's clock. Both are in Unix seconds. now is when the report arrived.
func (c Clocks) Job(host string, t float64, now time.Time) float64 {
	at := unixSeconds(now)
	behind := at - t
	l := c[host]
	switch {
	case l == nil:
		if len(c) >= maxOpen { // drop entries of hosts that are gone
			clear(c)
		}
		l = &lag{least: behind, before: behind, since: at}
		c[host] = l
	case at-l.since > skewWindow:
		*l = lag{least: behind, before: l.least, since: at}
	}
	l.least = min(l.least, behind)
	if off := min(l.least, l.before); off > skewTolerance || off < -skewTolerance {
		return t + off
	}
	return t
}
