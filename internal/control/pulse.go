package control

import "time"

// Doing is what the goroutine that trains is at, as far as others have to wait for it.
type Doing string

// What a rank may be doing.
const (
	Works Doing = "works" // its own part, or what the program does between steps
	Waits Doing = "waits" // for other ranks
	Saves Doing = "saves" // it writes a file
)

// Pulse is a rank's sign of life, which it gives every so often whatever it is doing.
type Pulse struct {
	Member     string  `json:"member"`
	Generation uint64  `json:"generation"`
	Doing      Doing   `json:"doing"`
	ForMS      float64 `json:"for_ms"` // since when it has been doing just that
	// Step is the rank's last applied step. Its report may be held back, or older than the keeper that hears this.
	Step int `json:"step,omitempty"`
	// Shards is what the rank holds of a state that the ranks divide. It is a pointer to keep Pulse comparable.
	Shards *[]Shard `json:"shards,omitempty"`
}

// Held returns the shards that the rank holds, or nil for a full replica.
func (p Pulse) Held() []Shard {
	if p.Shards == nil {
		return nil
	}
	return *p.Shards
}

// Shard is the interval [From, To) of a divided state, with the whole state as [0, 1). Fractions stay
// comparable when the number of ranks changes.
type Shard struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
}

// For is since when the rank has been doing what it does.
func (p Pulse) For() time.Duration { return time.Duration(p.ForMS * float64(time.Millisecond)) }

// StallWorks is with how much more patience a rank is waited for that lives than one that gives
// no sign of life: so many times as long.
const StallWorks = 12

// StallOnlyCopy is the same factor for a rank or host that holds the only copy of some state.
const StallOnlyCopy = 120

// PulseEvery is how often a rank gives a sign of life where one that gives none for stall is
// taken for hung; 0 stands for never.
func PulseEvery(stall time.Duration) time.Duration {
	if stall <= 0 {
		return time.Second
	}
	return min(max(stall/10, 20*time.Millisecond), time.Second)
}

// Pulse gives a sign of life. It is lost while the control plane is away.
func (c *Client) Pulse(p Pulse) error {
	data, err := encode(p)
	if err != nil {
		return err
	}
	return c.nc.Publish(c.prefix+subjectPulse, data)
}
