package steptime

import (
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// An Activity records what the training goroutine is doing, for stall detection, and the timeline of its recent steps.
// Any goroutine may read it.
type Activity struct {
	began time.Time
	word  atomic.Int64 // nanoseconds since began, and the Doing in the low two bits
	past  timeline
}

// Doing is a state of the training goroutine.
type Doing int64

// The states of the training goroutine.
const (
	Works Doing = iota // computes
	Waits              // waits for other ranks
	Saves              // writes a checkpoint
)

var reported = [...]control.Doing{Works: control.Works, Waits: control.Waits, Saves: control.Saves}

// Start starts a's clock. It must be called before a is shared.
func (a *Activity) Start() { a.began = time.Now() }

// Set records that the training goroutine enters a state. It restarts the state's timer even if the state is
// unchanged, which shows progress.
func (a *Activity) Set(what Doing) { a.word.Store(int64(time.Since(a.began))&^3 | int64(what)) }

// Stay is like Set, but keeps the timer running if the state is unchanged.
func (a *Activity) Stay(what Doing) {
	if a.word.Load()&3 != int64(what) {
		a.Set(what)
	}
}

// Get returns the current state, as heartbeats report it, and how long it has lasted.
func (a *Activity) Get() (what control.Doing, since time.Duration) {
	w := a.word.Load()
	return reported[w&3], time.Since(a.began) - time.Duration(w&^3)
}

// Seconds returns the seconds from Start to t, with microsecond precision.
func (a *Activity) Seconds(t time.Time) float64 { return secondsSince(a.began, t) }

// Spans returns the timeline of recent steps, in seconds since Start, and reports whether older spans were dropped.
func (a *Activity) Spans() (spans []control.FlightSpan, dropped bool) { return a.past.since(a.began) }
