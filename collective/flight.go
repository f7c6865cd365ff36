package collective

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// Flown is a flight recorder entry. It describes one operation that this rank has started.
type Flown struct {
	Operation string // kind of operation, such as "all-reduce"
	Name      string // optional label from the caller
	Type      string // element type; empty if the operation has none
	Bytes     int64  // total size of the operation
	Group     uint64 // group ID; 0 for the communicator of all ranks
	Lane      int
	Seq       uint32 // number of earlier operations on the lane
	Step      int    // training step last passed to Comm.At
	Begun     time.Time
	Ended     time.Time // zero if the operation is still running or has failed
}

// flightEntries is the maximum number of operations that Flight returns.
const flightEntries = 256

// A span holds the start and end times of an operation for the flight recorder. The times are relative to
// watchdog.began. The watchdog already records every operation's tag, so adding the span costs only two clock
// reads.
type span struct {
	begun, ended time.Duration
	step         int64
	name         string
	over         bool // the operation completed successfully
}

// At sets the training step that the flight recorder attaches to subsequent operations. See [Comm.Flight].
func (c *Comm) At(step int) { c.core.step.Store(int64(step)) }

// Flight returns the contents of the flight recorder: this rank's most recent operations, ordered by start time. It
// covers c and every open communicator on the same mesh. Flight may be called at any time, including after a
// failure.
func (c *Comm) Flight() []Flown {
	w := c.core.watch
	w.mu.Lock()
	records := make([]*record, 0, len(w.records))
	for _, r := range w.records {
		records = append(records, r)
	}
	w.mu.Unlock()
	var all []Flown
	for _, r := range records {
		all = r.flown(all, w.began)
	}
	slices.SortFunc(all, func(a, b Flown) int { return cmp.Or(a.Begun.Compare(b.Begun), cmp.Compare(a.Lane, b.Lane)) })
	return all[max(0, len(all)-flightEntries):]
}

// flown appends one flight recorder entry per operation in r to the given slice, and returns the result. The
// timestamps in r are relative to the argument began.
func (r *record) flown(all []Flown, began time.Time) []Flown {
	r.mu.Lock()
	defer r.mu.Unlock()
	for seq := r.begun - min(r.begun, historyLen); seq != r.begun; seq++ {
		tag, s := r.tags[seq%historyLen], r.spans[seq%historyLen]
		f := Flown{
			Operation: kind(tag.Kind).String(), Name: s.name, Type: element(tag), Bytes: int64(sizeOf(tag)),
			Group: r.key.group, Lane: int(r.key.lane), Seq: seq, Step: int(s.step), Begun: began.Add(s.begun),
		}
		if s.over {
			f.Ended = began.Add(s.ended)
		}
		all = append(all, f)
	}
	return all
}

// element returns the name of an operation's element type, or "" if it has none.
func element(t transport.Tag) string {
	if ty := kernels.Type(t.Type); ty.Known() {
		return ty.String()
	}
	return ""
}
