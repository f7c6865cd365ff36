package journal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// Metrics describes one completed step, and is one line of the metrics file. A step that was repeated in a later
// generation has several lines, of which the one with the highest generation counts.
type Metrics struct {
	T          float64  `json:"t"` // when the last rank finished, in Unix seconds with microseconds
	Generation uint64   `json:"generation"`
	Size       int      `json:"size"`
	Step       int      `json:"step"`
	Epoch      int      `json:"epoch"`
	Loss       *float64 `json:"loss"` // null if it was not finite
	GradNorm   float64  `json:"grad_norm,omitempty"`
	Samples    int      `json:"samples"`
	// The step timings, averaged over the ranks. They add up to the step's duration.
	ComputeMS   float64 `json:"compute_ms"`
	CommMS      float64 `json:"comm_ms"`
	InputMS     float64 `json:"input_ms"`
	WaitMS      float64 `json:"wait_ms"`
	OptimizerMS float64 `json:"optimizer_ms"`
	SaveMS      float64 `json:"save_ms"`
	OtherMS     float64 `json:"other_ms"`
	Slowest     *int    `json:"slowest,omitempty"` // the rank that waited least, if any rank waited
	Skipped     bool    `json:"skipped,omitempty"` // the update was not finite, and was not applied
	// Values holds the program's own metrics and validation results.
	Values *control.Values `json:"values,omitempty"`
	// Histograms holds histograms of the model's parameters, for dashboards. They are not written to the metrics
	// file.
	Histograms *control.Histograms `json:"-"`

	last position // for the progress line
}

// position locates a step in its training run: the step and epoch numbers and their totals. These fields come from
// control.Report. Metrics omits the rest of the report to stay small, because every dashboard and notifier gets a
// copy for every step.
type position struct {
	Step, Steps, Epoch, Epochs, StepOfEpoch, StepsPerEpoch int
	What                                                   string
	NoLoss                                                 bool
}

// StepReports merges the reports of all ranks into one Metrics per step.
type StepReports struct {
	open map[StepID]*stepReport
	last StepID // the newest closed step
}

// A StepID identifies one execution of a training step. A step that is repeated after a recovery has a new
// generation number.
type StepID struct {
	generation uint64
	step       int
}

// Compare orders steps by generation (a period with a fixed set of ranks), and then by step number.
func (a StepID) Compare(b StepID) int {
	switch {
	case a.generation != b.generation:
		return int(int64(a.generation - b.generation))
	default:
		return a.step - b.step
	}
}

// StepOf returns the step that a report describes.
func StepOf(r control.Report) StepID { return StepID{r.Generation, r.Step} }

// stepReport accumulates the reports of one step until all ranks have reported it.
type stepReport struct {
	id      StepID
	members []string
	m       Metrics
	loss    float64
	slowest int     // the rank that waited least
	least   float64 // that rank's wait time
}

// maxOpen limits the number of steps that still wait for reports from some ranks. Beyond it, the oldest step is
// closed without its missing reports.
const maxOpen = 4096

// NewStepReports returns an empty StepReports.
func NewStepReports() *StepReports { return &StepReports{open: map[StepID]*stepReport{}} }

// Add records one rank's report and returns the metrics of the steps that it closes, in order. A step is closed
// once all ranks that ran it have reported it. Older steps are closed along with it, because each rank's reports
// arrive in order. That does not hold for an older step whose ranks have all left the job, so such a step is given
// up to lateSeconds for its reports to arrive.
func (l *StepReports) Add(r control.Report) []Metrics {
	id := StepOf(r)
	if id.Compare(l.last) <= 0 {
		return nil
	}
	t := l.open[id]
	if t == nil {
		t = &stepReport{id: id, loss: r.Loss, m: Metrics{
			Generation: r.Generation, Size: r.Size, Step: r.Step, Epoch: r.Epoch,
			GradNorm: r.GradNorm, Samples: r.Samples, Skipped: r.Skipped,
		}}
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

// lateSeconds is how long to wait for the reports of a rank that has left. It may need to reconnect to another
// broker.
const lateSeconds = 3

// awaits reports whether step t must stay open for now. It must if an earlier step, which ran before the set of
// ranks changed, has no reports yet and they may still arrive.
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

// Rest returns the metrics of all steps that still lack reports from some ranks. Call it when no more reports will
// arrive.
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
			*part = math.Round(*part/n*1e4) / 1e4 // ranks report whole microseconds
		}
		if t.m.WaitMS > 0 {
			t.m.Slowest = &t.slowest
		}
		lines[i] = t.m
	}
	return lines
}

// parts returns pointers to a step's timings, in the order of PartNames.
func parts(m *Metrics) [7]*float64 {
	return [...]*float64{&m.ComputeMS, &m.CommMS, &m.WaitMS, &m.InputMS, &m.OptimizerMS, &m.SaveMS, &m.OtherMS}
}

// PartNames names the components of a step's time, in the order of Parts.
var PartNames = [...]string{"compute", "comm", "wait", "input", "optimizer", "save", "other"}

// Parts returns the milliseconds that the step spent on each of PartNames.
func (m *Metrics) Parts() (ms [len(PartNames)]float64) {
	for i, part := range parts(m) {
		ms[i] = *part
	}
	return ms
}

// Planned returns the total number of steps and epochs in the run. Each is 0 if unknown.
func (m *Metrics) Planned() (steps, epochs int) { return m.last.Steps, m.last.Epochs }

// times returns one rank's step timings, in the order of PartNames.
func times(r *control.Report) [7]float64 {
	return [...]float64{r.ComputeMS, r.CommMS, r.WaitMS, r.InputMS, r.OptimizerMS, r.SaveMS, r.OtherMS}
}

// line encodes the step as one line of JSON. The time always has six decimals, which the default float64 format
// doesn't guarantee.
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
