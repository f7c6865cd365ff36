package worker

import (
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A recorder lets other goroutines read which collective operations a rank ran in its last two generations. They go
// into flight records (control.Flight), the diagnostic logs of a rank's recent activity.
type recorder struct {
	mu     sync.Mutex
	head   control.FlightHead
	comm   *collective.Comm // nil between generations
	before []control.FlightOperation
	clock  *steptime.Activity
}

// enter records this rank's identity in a generation, before it connects.
func (r *recorder) enter(p *process, gen rendezvous.Generation, rank int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.head, r.clock = p.flightHead(gen.ID, rank, len(gen.Members)), &p.doing
}

// begin makes c, the communicator of a new session, the source of the recorded collective operations.
func (r *recorder) begin(c *collective.Comm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.comm = c
}

// end saves the log of the session's collective operations, because the communicator discards it when it is closed.
func (r *recorder) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.before, r.comm = operations(r.comm, r.head.Generation, r.clock), nil
}

// flightNow returns a flight record with this rank's recent collectives and step timings, or nil before its first
// generation. Any goroutine may call it.
func (p *process) flightNow() *control.Flight {
	r := &p.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.head.Size == 0 {
		return nil
	}
	f := &control.Flight{Head: r.head, Operations: slices.Clone(r.before)}
	if r.comm != nil {
		f.Operations = append(f.Operations, operations(r.comm, r.head.Generation, r.clock)...)
	}
	f.Head.Steps, f.Head.Why = int(p.at.Load()), "asked for"
	if p.complete(f) { // drop operations of the previous generation that predate the oldest span
		f.Operations = slices.DeleteFunc(f.Operations, func(o control.FlightOperation) bool {
			return o.Generation != r.head.Generation && o.Begun < f.Spans[0].Begun
		})
	}
	return f
}

// complete adds the timings of recent steps (spans) and the current time to flight record f. It reports whether
// older spans were dropped.
func (p *process) complete(f *control.Flight) (forgot bool) {
	f.Spans, forgot = p.doing.Spans()
	now := time.Now()
	f.Head.T, f.Head.Age = float64(now.UnixMicro())/1e6, p.doing.Seconds(now)
	return forgot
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
