package page

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	maxCurves   = 256 // limit on program metrics; programs report fewer
	maxEvents   = 500 // number of events kept, and of generations
	recentSteps = 100 // window for the "recent" statistics
)

// Indexes in state.curves of the built-in curves: loss, step time and gradient norm.
const (
	lossCurve = iota
	timeCurve
	normCurve
)

// state holds all data that the page displays about a run.
type state struct {
	started float64 // Unix seconds
	curves  []*curve
	named   map[string]*curve // curves of the program's metrics

	last    journal.Metrics // the latest step
	recent  [recentSteps]journal.Metrics
	whole   stepTimings
	skipped int
	waited  map[int]float64 // total milliseconds that other ranks waited, by straggler rank
	dropped int

	events      []control.Event // the most recent events
	eventCount  int             // total number of events so far
	generations []control.Event
	counts      map[string]int // number of events by kind
	generation  uint64
	size        int
	history     rankHistory
	end         *job.Verdict
}

// stepTimings accumulates the time of a number of steps, by phase.
type stepTimings struct {
	Steps   int                             `json:"steps"`
	Samples int                             `json:"samples"`
	Parts   [len(journal.PartNames)]float64 `json:"parts"` // milliseconds
}

// add adds a step and returns its duration in milliseconds.
func (b *stepTimings) add(m *journal.Metrics) (took float64) {
	b.Steps, b.Samples = b.Steps+1, b.Samples+m.Samples
	for i, part := range m.Parts() {
		b.Parts[i] += part
		took += part
	}
	return took
}

func newState(run view.Run) state {
	return state{
		started: float64(run.Started.UnixMicro()) / 1e6, size: run.Ranks,
		curves: []*curve{lossCurve: {name: "loss", own: true}, timeCurve: {name: "ms per step", own: true}, normCurve: {name: "gradient norm", own: true}},
		named:  map[string]*curve{}, waited: map[int]float64{}, counts: map[string]int{},
	}
}

func (s *state) add(b view.Batch) {
	for i := range b.Steps {
		s.step(&b.Steps[i])
	}
	for _, e := range b.Events {
		s.event(e)
	}
	s.dropped += b.Dropped
	if b.End != nil {
		s.end = b.End
	}
}

func (s *state) step(m *journal.Metrics) {
	if s.whole.Steps > 0 && m.Step <= s.last.Step {
		if m.Generation <= s.last.Generation {
			return // redelivered step
		}
		for _, c := range s.curves {
			c.rollBack(m.Step)
		}
	}
	s.last, s.recent[s.whole.Steps%recentSteps] = *m, *m
	at := m.T - s.started
	s.curves[timeCurve].add(m.Step, at, s.whole.add(m))
	if m.Loss != nil {
		s.curves[lossCurve].add(m.Step, at, *m.Loss)
	}
	if m.GradNorm != 0 {
		s.curves[normCurve].add(m.Step, at, m.GradNorm)
	}
	if m.Slowest != nil {
		s.waited[*m.Slowest] += m.WaitMS
	}
	if m.Skipped {
		s.skipped++
	}
	if m.Values != nil {
		s.values(m.Step, at, *m.Values)
	}
}

// values records the program's metrics. Metrics that first appear in the same step get their curves in alphabetical
// order.
func (s *state) values(step int, at float64, values control.Values) {
	var fresh []string
	for name, value := range values {
		if c := s.named[name]; c != nil {
			c.add(step, at, value)
		} else {
			fresh = append(fresh, name)
		}
	}
	slices.Sort(fresh)
	for _, name := range fresh[:min(len(fresh), maxCurves-len(s.named))] {
		c := &curve{name: name}
		c.add(step, at, values[name])
		s.named[name], s.curves = c, append(s.curves, c)
	}
}

func (s *state) event(e control.Event) {
	s.events, s.eventCount = keep(s.events, e), s.eventCount+1
	s.counts[e.Event]++
	if e.Event == control.EventGeneration {
		s.generations, s.generation, s.size = keep(s.generations, e), e.Generation, e.Size
	}
	s.history.record(e)
}

// keep appends e to events, dropping the oldest beyond maxEvents.
func keep(events []control.Event, e control.Event) []control.Event {
	return append(events[max(0, len(events)+1-maxEvents):], e)
}

// lately returns the timings of the recent steps and, for each rank, the fraction of that time that other ranks
// spent waiting for it.
func (s *state) lately() (b stepTimings, waited map[int]float64) {
	waited = map[int]float64{}
	took := 0.0
	for i := range min(s.whole.Steps, recentSteps) {
		m := &s.recent[i]
		took += b.add(m)
		if m.Slowest != nil && m.WaitMS > 0 && m.Generation == s.last.Generation {
			waited[*m.Slowest] += m.WaitMS
		}
	}
	for rank := range waited {
		waited[rank] /= took
	}
	return b, waited
}
