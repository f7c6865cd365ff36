package journal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// Metrics is one completed step, as a line of the metrics file. For a step that was done
// again, in a later generation, there are several lines: the highest generation counts.
type Metrics struct {
	T          float64  `json:"t"` // Unix seconds with microseconds, of the last rank
	Generation uint64   `json:"generation"`
	Size       int      `json:"size"`
	Step       int      `json:"step"`
	Epoch      int      `json:"epoch"`
	Loss       *float64 `json:"loss"` // null if it was not finite
	GradNorm   float64  `json:"grad_norm,omitempty"`
	Samples    int      `json:"samples"`
	// Where a step's time went, means over the ranks: together they are the step.
	ComputeMS   float64 `json:"compute_ms"`
	CommMS      float64 `json:"comm_ms"`
	InputMS     float64 `json:"input_ms"`
	WaitMS      float64 `json:"wait_ms"`
	OptimizerMS float64 `json:"optimizer_ms"`
	SaveMS      float64 `json:"save_ms"`
	OtherMS     float64 `json:"other_ms"`
	Slowest     *int    `json:"slowest,omitempty"` // the rank that waited least, where the others did for it
	Skipped     bool    `json:"skipped,omitempty"` // it was not finite, and not applied
	// Values are the program's own numbers, and those of a validation.
	Values *control.Values `json:"values,omitempty"`
	// Histograms of the parameters are for views: they are in no line.
	Histograms *control.Histograms `json:"-"`

	last position // for progress
}

// position is where a step stands in its run. It is less than a report, because each view gets a copy of every step.
type position struct {
	Step, Steps, Epoch, Epochs, StepOfEpoch, StepsPerEpoch int
	What                                                   string
	NoLoss                                                 bool
}

// StepReports puts the reports of all ranks together, step by step.
type StepReports struct {
	open map[StepID]*stepReport
	last StepID // the newest that was closed
}

// StepID is a step of a generation.
type StepID struct {
	generation uint64
	step       int
}

// Compare orders steps by generation, then by number.
func (a StepID) Compare(b StepID) int {
	switch {
	case a.generation != b.generation:
		return int(int64(a.generation - b.generation))
	default:
		return a.step - b.step
	}
}

// StepOf is the step that a report is about.
func StepOf(r control.Report) StepID { return StepID{r.Generation, r.Step} }

// stepReport is a step that some ranks have reported.
type stepReport struct {
	id      StepID
	members []string
	m       Metrics
	loss    float64
	slowest int     // the rank that waited least
	least   float64 // and its wait
}

// maxOpen bounds how far ranks may be apart, in steps, before a step is closed without those
// that have not reported it.
const maxOpen = 4096

// NewStepReports has heard of no step.
func NewStepReports() *StepReports { return &StepReports{open: map[StepID]*stepReport{}} }

// Add takes one rank's report and returns the steps that it closes, in order. A step is
// closed when all ranks of its generation have reported it. Since the reports of a rank
// arrive in order, what older steps and generations still miss then will not come any more,
// unless all ranks that did a step have left: that step is waited for.
func (l *StepReports) Add(r control.Report) []Metrics {
	id := StepOf(r)
	if id.Compare(l.last) <= 0 {
		return nil
	}
	t := l.open[id]
	if t == nil {
		t = &stepReport{id: id, loss: r.Loss, m: Metrics{Generation: r.Generation, Size: r.Size, Step: r.Step, Epoch: r.Epoch, GradNorm: r.GradNorm, Samples: r.Samples, Skipped: r.Skipped}}
		if !r.NotFinite {
			t.m.Loss = &t.loss
		}
		l.open[id] = t
	}
	if slices.Contains(t.members, r.Member) {
		return nil
	}
	t.members = append(t.members, r.Member)
	t.m.T = max(t.m.T, r.T)
	t.m.Values = control.Merged(t.m.Values, r.Values)
	t.m.Histograms = cmp.Or(t.m.Histograms, r.Histograms)
	told := times(&r)
	for i, part := range parts(&t.m) {
		*part += told[i]
	}
	if len(t.members) == 1 || r.WaitMS < t.least {
		t.slowest, t.least = r.Rank, r.WaitMS
	}
	t.m.last = position{r.Step, r.Steps, r.Epoch, r.Epochs, r.StepOfEpoch, r.StepsPerEpoch, r.What, r.NoLoss}
	switch {
	case len(t.members) >= r.Size && !l.awaits(t):
		return l.closeUpTo(id)
	case len(l.open) > maxOpen:
		oldest := id
		for other := range l.open {
			if other.Compare(oldest) < 0 {
				oldest = other
			}
		}
		return l.closeUpTo(oldest)
	}
	return nil
}

// lateSeconds is how long the reports of a rank that has left may take: it may have to find another broker.
const lateSeconds = 3

// awaits says whether a step before t's generation is unheard of, and its reports may still come.
func (l *StepReports) awaits(t *stepReport) bool {
	if l.last == (StepID{}) || t.id.generation == l.last.generation {
		return false
	}
	first, before := t, map[int]bool{}
	for id, o := range l.open {
		switch {
		case id.generation < t.id.generation:
			before[id.step] = true
		case id.Compare(first.id) < 0:
			first = o
		}
	}
	step := l.last.step + 1
	for before[step] {
		step++
	}
	return step < first.id.step && t.m.T-first.m.T < lateSeconds
}

// Rest closes everything: no more reports will come.
func (l *StepReports) Rest() []Metrics {
	newest := l.last
	for id := range l.open {
		if id.Compare(newest) > 0 {
			newest = id
		}
	}
	return l.closeUpTo(newest)
}

func (l *StepReports) closeUpTo(id StepID) []Metrics {
	var closed []*stepReport
	for other, t := range l.open {
		if other.Compare(id) <= 0 {
			closed = append(closed, t)
			delete(l.open, other)
		}
	}
	slices.SortFunc(closed, func(a, b *stepReport) int { return a.id.Compare(b.id) })
	l.last = id
	lines := make([]Metrics, len(closed))
	for i, t := range closed {
		n := float64(len(t.members))
		for _, part := range parts(&t.m) {
			*part = math.Round(*part/n*1e4) / 1e4 // ranks tell whole microseconds
		}
		if t.m.WaitMS > 0 {
			t.m.Slowest = &t.slowest
		}
		lines[i] = t.m
	}
	return lines
}

// parts are a step's times in the order in which progress names them.
func parts(m *Metrics) [7]*float64 {
	return [...]*float64{&m.ComputeMS, &m.CommMS, &m.WaitMS, &m.InputMS, &m.OptimizerMS, &m.SaveMS, &m.OtherMS}
}

// PartNames says where a step's time goes, in the order of Parts.
var PartNames = [...]string{"compute", "comm", "wait", "input", "optimizer", "save", "other"}

// Parts is the milliseconds that the step has spent on each of PartNames.
func (m *Metrics) Parts() (ms [len(PartNames)]float64) {
	for i, part := range parts(m) {
		ms[i] = *part
	}
	return ms
}

// Planned is how many steps and epochs the whole run has; 0 for what is unknown.
func (m *Metrics) Planned() (steps, epochs int) { return m.last.Steps, m.last.Epochs }

// times are the same of one rank.
func times(r *control.Report) [7]float64 {
	return [...]float64{r.ComputeMS, r.CommMS, r.WaitMS, r.InputMS, r.OptimizerMS, r.SaveMS, r.OtherMS}
}

// line is the step as one line of JSON. Time is written with all its microseconds, which
// the shortest form of a float64 would not show.
func (m Metrics) line() ([]byte, error) {
	type fields Metrics // without the method
	data, err := json.Marshal(struct {
		T json.Number `json:"t"`
		fields
	}{json.Number(fmt.Sprintf("%.6f", m.T)), fields(m)})
	if err != nil {
		return nil, fmt.Errorf("metrics of step %d: %w", m.Step, err)
	}
	return append(data, '\n'), nil
}
