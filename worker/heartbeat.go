package worker

import (
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// activity is what the goroutine that trains is at, for those who may wait for it. Any
// goroutine may look.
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

// set notes that something else begins, or the same again.
func (a *activity) set(what int) { a.word.Store(int64(time.Since(a.began))&^3 | int64(what)) }

// stay notes that something begins, unless it was under way already.
func (a *activity) stay(what int) {
	if a.word.Load()&3 != int64(what) {
		a.set(what)
	}
}

// get is what it is, and for how long it has been so.
func (a *activity) get() (what control.Doing, since time.Duration) {
	w := a.word.Load()
	return activities[w&3], time.Since(a.began) - time.Duration(w&^3)
}

// pulse gives a sign of life now and then, until the process closes.
func (p *process) pulse(every time.Duration, tell func(control.Pulse) error) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			what, since := p.doing.get()
			_ = tell(control.Pulse{Member: p.self.ID, Generation: p.gen.Load(), Doing: what, ForMS: ms(since), Step: int(p.at.Load()), Shards: p.shards.Load()}) // another follows
		case <-p.ended:
			return
		}
	}
}

// heldShards returns State.shards as of the last generation that this rank has joined.
func (p *process) heldShards() []control.Shard {
	if shards := p.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}
