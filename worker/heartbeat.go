package worker

import (
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// activity records what the training goroutine is doing, for stall detection. Any goroutine may read it.
type activity struct {
	began time.Time
	word  atomic.Int64 // nanoseconds since began, and the activity in the low bits
	past  timeline
}

var activities = [...]control.Doing{control.Works, control.Waits, control.Saves}

const (
	works = iota
	waits
	saves
)

// set records that the training goroutine starts to compute (works), wait for peers (waits) or write a checkpoint
// (saves). It restarts the activity's timer even if the activity is unchanged.
func (a *activity) set(what int) { a.word.Store(int64(time.Since(a.began))&^3 | int64(what)) }

// stay is like set, but keeps the start time if the activity is unchanged.
func (a *activity) stay(what int) {
	if a.word.Load()&3 != int64(what) {
		a.set(what)
	}
}

// get returns the current activity and its duration.
func (a *activity) get() (what control.Doing, since time.Duration) {
	w := a.word.Load()
	return activities[w&3], time.Since(a.began) - time.Duration(w&^3)
}

// heartbeat sends heartbeats until the process closes.
func (p *process) heartbeat(every time.Duration, tell func(control.Pulse) error) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			what, since := p.doing.get()
			_ = tell(control.Pulse{
				Member: p.self.ID, Generation: p.gen.Load(), Doing: what, ForMS: ms(since),
				Step: int(p.at.Load()), Shards: p.shards.Load(),
			}) // on error, the next heartbeat is sent anyway
		case <-p.ended:
			return
		}
	}
}

// heldShards returns the parts of a partitioned state that this rank held when it last joined a generation, or nil
// if it has the full state.
func (p *process) heldShards() []control.Shard {
	if shards := p.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}
