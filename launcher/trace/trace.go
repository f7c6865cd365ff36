// Package trace (implementation detail) merges the flight records of a job's ranks into one timeline in the Chrome
// trace event format, which Perfetto can open.
//
//	job      │ generation 1                    ▲ saved       │ generation 2
//	rank 0   │ step 41                 │ step 42
//	 steps   │ input│compute│wait│comm │ input│compute│…
//	 lane 1  │          │ all-reduce w │
package trace

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// A Job holds the data from which a trace is built: the flight records (logs of recent operations) of a job's
// ranks, and the job's events.
type Job struct {
	Name    string
	Flights []control.Flight // a process may have several, from different generations
	Events  []control.Event  // timed by the job's clock
	// Asked and Answered bound the time at which the records were taken, in Unix seconds on the job's clock. They
	// are 0 if unknown.
	Asked, Answered float64
	// Left is true if the ranks left the flight records on disk after a failure, and false if they sent them on
	// request.
	Left bool
}

// A Summary describes the contents of a trace.
type Summary struct {
	Ranks       []int // sorted
	First, Last int   // first and last complete step; 0 for none
	Seconds     float64
}

// An event is a Chrome trace event. Times are in microseconds.
type event struct {
	Phase    string         `json:"ph"` // X for a slice, i for an instant, M for metadata
	Name     string         `json:"name"`
	Category string         `json:"cat,omitempty"`
	Process  int            `json:"pid"`
	Thread   int            `json:"tid"`
	At       int64          `json:"ts"`
	Lasts    *int64         `json:"dur,omitempty"`
	Scope    string         `json:"s,omitempty"`
	Args     map[string]any `json:"args,omitempty"`
}

// A track is a row in the trace viewer.
type track struct {
	process int
	name    string
}

// A builder accumulates the events of a Chrome trace.
type builder struct {
	names    []event
	events   []event
	threads  map[track]int
	from, to int64
	summary  Summary
}

// jobProcess is the process ID in the trace of the job-level tracks. The ranks are numbered from jobProcess+1.
const jobProcess = 1

// Write writes the timeline of j to w in the Chrome trace event format, and returns a summary of the ranks and
// steps that it covers.
func Write(w io.Writer, j Job) (Summary, error) {
	d := &builder{threads: map[track]int{}, from: math.MaxInt64, to: math.MinInt64}
	d.name(jobProcess, "job "+j.Name)
	for i, p := range align(j) {
		d.rank(jobProcess+1+i, p)
	}
	if len(d.events) > 0 {
		d.to = max(d.to, micros(j.Asked)) // ranks may have been stalled since their last activity
		d.summary.Seconds = float64(d.to-d.from) / 1e6
		d.jobEvents(j.Events)
	}
	for i := range d.events {
		d.events[i].At -= d.from
	}
	// A slice must precede the slices that it contains.
	slices.SortStableFunc(d.events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(b.length(), a.length()))
	})
	slices.Sort(d.summary.Ranks)
	d.summary.Ranks = slices.Compact(d.summary.Ranks)
	return d.summary, json.NewEncoder(w).Encode(struct {
		Events []event `json:"traceEvents"`
	}{append(d.names, d.events...)})
}

func (e event) length() int64 {
	if e.Lasts == nil {
		return 0
	}
	return *e.Lasts
}

// name adds the metadata events that label a process in the trace and make viewers sort it by its ID.
func (d *builder) name(process int, name string) {
	d.names = append(d.names,
		event{Phase: "M", Name: "process_name", Process: process, Args: map[string]any{"name": name}},
		event{Phase: "M", Name: "process_sort_index", Process: process, Args: map[string]any{"sort_index": process}})
}

// thread returns the thread ID of a track. Perfetto requires the IDs to be unique across processes.
func (d *builder) thread(t track) int {
	if d.threads[t] == 0 {
		d.threads[t] = len(d.threads) + 1_000_000 // above all process IDs, which double as main thread IDs
		d.names = append(d.names, event{Phase: "M", Name: "thread_name", Process: t.process, Thread: d.threads[t], Args: map[string]any{"name": t.name}})
	}
	return d.threads[t]
}

// slice adds an event that spans an interval, given in microseconds, to track t.
func (d *builder) slice(t track, category, name string, from, to int64, args map[string]any) {
	to = max(from, to)
	d.from, d.to = min(d.from, from), max(d.to, to)
	d.events = append(d.events, event{
		Phase: "X", Name: name, Category: category, Process: t.process, Thread: d.thread(t),
		At: from, Lasts: new(to - from), Args: args,
	})
}

// rank adds the step and communication tracks of the rank process p to the trace, under the process ID id.
func (d *builder) rank(id int, p *process) {
	d.name(id, fmt.Sprintf("rank %d (host %s, pid %d)", p.head.Rank, p.head.Host, p.head.PID))
	d.summary.Ranks = append(d.summary.Ranks, p.head.Rank)
	steps := track{id, "steps"}
	for _, s := range p.spans { // steps first, because a phase may be as long as its step
		if s.Part == "" {
			d.slice(steps, "step", fmt.Sprintf("step %d", s.Step), p.at(s.Begun), p.at(s.Ended), map[string]any{"step": s.Step})
			d.summary.First, d.summary.Last = min(cmp.Or(d.summary.First, s.Step), s.Step), max(d.summary.Last, s.Step)
		}
	}
	for _, s := range p.spans {
		if s.Part != "" && p.at(s.Ended) > p.at(s.Begun) {
			d.slice(steps, "part", s.Part, p.at(s.Begun), p.at(s.Ended), nil)
		}
	}
	free := map[track]int64{}
	for _, o := range p.operations {
		lane := track{id, fmt.Sprintf("lane %d", o.Lane)}
		if o.Group != 0 {
			lane.name = fmt.Sprintf("group %x lane %d", o.Group, o.Lane)
		}
		name := strings.TrimSpace(o.Operation + " " + o.Name)
		args := map[string]any{"step": o.Step, "generation": o.Generation, "bytes": o.Bytes, "type": o.Type, "seq": o.Seq}
		ended := o.Ended
		if ended == nil {
			name, ended = name+" (unfinished)", new(p.until(o))
		}
		// Operations within the same microsecond are drawn in sequence, because viewers would otherwise nest them.
		from := max(p.at(o.Begun), free[lane])
		free[lane] = max(p.at(*ended), from+1)
		d.slice(lane, "operation", name, from, free[lane], args)
	}
}

// jobEvents adds job-level tracks for the job's generations (periods with fixed membership) and its other events.
// It includes only the time that the ranks' flight records cover.
func (d *builder) jobEvents(events []control.Event) {
	generations, happened := track{jobProcess, "generations"}, track{jobProcess, "events"}
	from, to := d.from, d.to
	for i, e := range events {
		at := micros(e.T)
		if e.Event == control.EventGeneration {
			until := to
			if next := slices.IndexFunc(events[i+1:], func(e control.Event) bool { return e.Event == control.EventGeneration }); next >= 0 {
				until = min(to, micros(events[i+1+next].T))
			}
			if until > max(at, from) {
				d.slice(generations, "generation", fmt.Sprintf("generation %d", e.Generation), max(at, from), until,
					map[string]any{"ranks": e.Size, "why": e.Detail})
			}
		} else if at >= from && at <= to+eventSlack {
			d.events = append(d.events, event{
				Phase: "i", Scope: "t", Name: e.Event, Category: "event", Process: jobProcess, Thread: d.thread(happened), At: at,
				Args: map[string]any{"step": e.Step, "detail": journal.EventLine(e)},
			})
		}
	}
}

// eventSlack is how long after the last record events are still included, in microseconds. The launcher detects a
// loss later than the ranks do.
const eventSlack = 2_000_000

func micros(seconds float64) int64 { return int64(math.Round(seconds * 1e6)) }
