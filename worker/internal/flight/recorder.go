// Package flight keeps flight records: diagnostic logs of a rank's last collective operations and step timings. A rank
// writes one when its session fails, and sends one when the launcher asks for it.
package flight

import (
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A Recorder lets any goroutine read which collective operations a rank ran in its last two generations.
type Recorder struct {
	mu     sync.Mutex
	head   control.FlightHead
	comm   *collective.Comm // nil between generations
	before []control.FlightOperation
	clock  *steptime.Activity
}

// Enter records this rank's identity in a generation, before it connects. Step timings and all times come from clock.
func (r *Recorder) Enter(head control.FlightHead, clock *steptime.Activity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.head, r.clock = head, clock
}

// Begin makes c, the communicator of a new session, the source of the recorded collective operations.
func (r *Recorder) Begin(c *collective.Comm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.comm = c
}

// End saves the log of the session's collective operations, because the communicator discards it when it is closed.
func (r *Recorder) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.before, r.comm = operations(r.comm, r.head.Generation, r.clock), nil
}

// Session returns a record of the current generation, whose communicator is c. steps is the number of steps applied,
// and why is the reason for taking the record.
func (r *Recorder) Session(c *collective.Comm, steps int, why string) control.Flight {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := control.Flight{Head: r.head, Operations: operations(c, r.head.Generation, r.clock)}
	r.complete(&f, steps, why)
	return f
}

// Recent returns a record of the last two generations, or nil before the first. steps is the number of steps applied.
func (r *Recorder) Recent(steps int) *control.Flight {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.head.Size == 0 {
		return nil
	}
	f := &control.Flight{Head: r.head, Operations: slices.Clone(r.before)}
	if r.comm != nil {
		f.Operations = append(f.Operations, operations(r.comm, r.head.Generation, r.clock)...)
	}
	if r.complete(f, steps, "asked for") { // drop operations of the previous generation that predate the oldest span
		f.Operations = slices.DeleteFunc(f.Operations, func(o control.FlightOperation) bool {
			return o.Generation != r.head.Generation && o.Begun < f.Spans[0].Begun
		})
	}
	return f
}

// complete fills in f's header and adds the timings of recent steps. It reports whether older timings were dropped.
func (r *Recorder) complete(f *control.Flight, steps int, why string) (dropped bool) {
	f.Spans, dropped = r.clock.Spans()
	now := time.Now()
	f.Head.Steps, f.Head.Why = steps, why
	f.Head.T, f.Head.Age = float64(now.UnixMicro())/1e6, r.clock.Seconds(now)
	return dropped
}

// operations returns a communicator's recent operations, with times in seconds on the given clock.
func operations(c *collective.Comm, generation uint64, clock *steptime.Activity) (all []control.FlightOperation) {
	for _, o := range c.Flight() {
		op := control.FlightOperation{
			Operation: o.Operation, Name: o.Name, Type: o.Type, Bytes: o.Bytes, Group: o.Group, Lane: o.Lane,
			Seq: o.Seq, Step: o.Step, Generation: generation, Begun: clock.Seconds(o.Begun),
		}
		if !o.Ended.IsZero() {
			op.Ended = new(clock.Seconds(o.Ended))
		}
		all = append(all, op)
	}
	return all
}
