package control

import "time"

// Doing is the current activity of a rank's training goroutine. It shows whether the rank is holding up other
// ranks.
type Doing string

// The activities that a rank can report.
const (
	Works Doing = "works" // computing, or running the program's code between steps
	Waits Doing = "waits" // waiting for other ranks
	Saves Doing = "saves" // writing a file
)

// A Pulse is a rank's heartbeat. Ranks send it periodically, whatever they are doing.
type Pulse struct {
	Member     string  `json:"member"`
	Generation uint64  `json:"generation"`
	Doing      Doing   `json:"doing"`
	ForMS      float64 `json:"for_ms"` // time spent in the current activity
	// Step is the rank's last applied step. It is included because the step's report may be delayed, or may predate
	// the coordinator that receives this heartbeat.
	Step int `json:"step,omitempty"`
	// Shards lists the rank's shards of the sharded state. It is a pointer so that Pulse stays comparable.
	Shards *[]Shard `json:"shards,omitempty"`
}

// Held returns the shards of the training state that the rank holds, or nil if it has a full replica.
func (p Pulse) Held() []Shard {
	if p.Shards == nil {
		return nil
	}
	return *p.Shards
}

// A Shard is the interval [From, To) of the sharded training state, where the whole state is [0, 1). Fractions
// remain comparable when the number of ranks changes.
type Shard struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
}

// For returns how long the rank has been in its current activity.
func (p Pulse) For() time.Duration { return time.Duration(p.ForMS * float64(time.Millisecond)) }

// StallWorks is how long a rank that is busy but still sends heartbeats may keep its peers waiting, as a multiple
// of the stall timeout (--stall).
const StallWorks = 12

// StallOnlyCopy is how long the job waits for an unresponsive rank or host that holds the only copy of some
// training state, as a multiple of the stall timeout (--stall).
const StallOnlyCopy = 120

// PulseEvery returns the heartbeat interval for the given stall timeout. A timeout of 0 means that stall detection
// is off.
func PulseEvery(stall time.Duration) time.Duration {
	if stall <= 0 {
		return time.Second
	}
	return min(max(stall/10, 20*time.Millisecond), time.Second)
}

// Pulse sends a heartbeat. Heartbeats are dropped while the control plane is unreachable.
func (c *Client) Pulse(p Pulse) error {
	data, err := encode(p)
	if err != nil {
		return err
	}
	return c.nc.Publish(c.prefix+subjectPulse, data)
}
