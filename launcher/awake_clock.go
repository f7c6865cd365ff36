package launcher

import "time"

// suspendGap is the smallest gap between two clock readings which shows that this process was suspended. The clock
// is normally read every second.
const suspendGap = 3 * time.Second

// An awakeClock only counts time during which this process runs. A stopped process or a paused machine receives no
// heartbeats, so that time must not count toward timeouts.
type awakeClock struct {
	last time.Time
	lost time.Duration
}

func (r *awakeClock) now() time.Time { return r.at(time.Now()) }

// at returns the clock's reading at wall-clock time t. t must not be earlier than the time passed to the previous
// call.
func (r *awakeClock) at(t time.Time) time.Time {
	if gap := t.Sub(r.last); !r.last.IsZero() && gap > suspendGap {
		r.lost += gap
	}
	r.last = t
	return t.Add(-r.lost)
}

// pause calls f and excludes its duration from the clock.
func (r *awakeClock) pause(f func()) {
	r.now()
	f()
	t := time.Now()
	r.lost += t.Sub(r.last)
	r.last = t
}

// wall converts a reading of this clock to wall-clock time.
func (r *awakeClock) wall(t time.Time) time.Time { return t.Add(r.lost) }
