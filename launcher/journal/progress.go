package journal

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// PlainEvery is the interval between progress lines when the output is not a terminal that can redraw one line. A
// line is also printed after each epoch.
const PlainEvery = 10 * time.Second

// Short epochs would flood the log. After epochLines lines, at most one epoch line is printed per epochEvery.
const (
	epochLines = 20
	epochEvery = time.Second
)

// Progress turns completed steps into a progress line.
type Progress struct {
	epoch      int
	generation uint64
	from       float64 // time at which counting began
	counting   bool
	samples    int // since from
	times      [len(PartNames)]float64
	lastT      float64

	losses, weight float64         // weighted loss sum and total weight of the epoch so far
	values         *control.Values // the epoch's last value for each name

	printedAt time.Time // when the last permanent line was printed
	lines     int       // permanent lines so far
	none      bool      // no step has completed yet
	now       Metrics
}

// NewProgress returns a Progress for a job that starts at now.
func NewProgress(now time.Time) *Progress { return &Progress{printedAt: now, none: true} }

// Add records the next completed step. It returns a progress line to print as ordinary output, or "" if none is
// due. A line is due at the end of an epoch. If plain is set, one is also due at intervals of PlainEvery.
func (p *Progress) Add(m Metrics, now time.Time, plain bool) (keep string) {
	p.average(m)
	if m.Epoch != p.epoch || m.Generation != p.generation || m.last.What != p.now.last.What {
		p.samples, p.times = 0, [len(PartNames)]float64{}
		// Steps follow each other without a pause except at the start of a generation, where
		// the first step only starts the clock.
		p.counting = m.Generation == p.generation
		p.from = p.lastT
		p.epoch, p.generation = m.Epoch, m.Generation
	}
	if p.counting {
		p.samples += m.Samples
	} else {
		p.counting, p.from = true, m.T
	}
	for i, part := range parts(&m) {
		p.times[i] += *part
	}
	p.lastT, p.now = m.T, m
	p.none = false
	r, since := m.last, now.Sub(p.printedAt)
	epoch := r.StepsPerEpoch > 0 && r.StepOfEpoch == r.StepsPerEpoch && (r.What == "" || !r.NoLoss) &&
		(p.lines < epochLines || since >= epochEvery || r.Epoch == r.Epochs)
	if !epoch && !(plain && since >= PlainEvery) {
		return ""
	}
	p.printedAt = now
	p.lines++
	return p.Line() + p.named()
}

// average adds step m to the current epoch's running averages of the loss and the program's metrics. If the job has
// no epochs, they cover only the latest step.
func (p *Progress) average(m Metrics) {
	if m.Epoch != p.epoch || m.Epoch == 0 || m.Step < p.now.Step {
		p.losses, p.weight, p.values = 0, 0, nil
	}
	if m.Loss != nil {
		weight := float64(max(m.Samples, 1))
		p.losses, p.weight = p.losses+*m.Loss*weight, p.weight+weight
	}
	p.values = control.Merged(p.values, m.Values)
}

// shownValues limits how many of the program's custom metrics a progress line shows.
const shownValues = 6

// named formats the program's custom metrics as name and value pairs, for the end of a progress line.
func (p *Progress) named() string {
	if p.values == nil {
		return ""
	}
	values := *p.values
	var b strings.Builder
	for i, name := range slices.Sorted(maps.Keys(values)) {
		if i == shownValues {
			fmt.Fprintf(&b, " · %d more", len(values)-i)
			break
		}
		fmt.Fprintf(&b, " · %s %.4g", name, values[name])
	}
	return b.String()
}

// Line returns the current progress line, or "" before the first step.
func (p *Progress) Line() string {
	if p.none {
		return ""
	}
	r := p.now.last
	var b strings.Builder
	switch {
	case r.What != "" && r.StepsPerEpoch > 0:
		fmt.Fprintf(&b, "%s %s %d/%d", r.What, bar(r.StepOfEpoch, r.StepsPerEpoch), r.StepOfEpoch, r.StepsPerEpoch)
	case r.What != "":
		fmt.Fprintf(&b, "%s %d", r.What, r.StepOfEpoch)
	case r.StepsPerEpoch > 0 && r.Epochs > 0:
		fmt.Fprintf(&b, "epoch %d/%d %s %d/%d", r.Epoch, r.Epochs, bar(r.StepOfEpoch, r.StepsPerEpoch), r.StepOfEpoch, r.StepsPerEpoch)
	case r.StepsPerEpoch > 0 && r.Epoch > 0:
		fmt.Fprintf(&b, "epoch %d %s %d/%d", r.Epoch, bar(r.StepOfEpoch, r.StepsPerEpoch), r.StepOfEpoch, r.StepsPerEpoch)
	case r.Steps > 0:
		fmt.Fprintf(&b, "step %s %d/%d", bar(r.Step, r.Steps), r.Step, r.Steps)
	default:
		fmt.Fprintf(&b, "step %d", r.Step)
	}
	if span := p.lastT - p.from; span > 0 && p.samples > 0 {
		fmt.Fprintf(&b, " · %s samples/s", words.Rate(float64(p.samples)/span))
	}
	if p.now.Loss != nil || r.NoLoss && p.weight > 0 {
		fmt.Fprintf(&b, " · loss %.3g", p.losses/p.weight)
	} else if !r.NoLoss {
		b.WriteString(" · loss not finite")
	}
	p.shares(&b)
	return b.String()
}

// shares appends the breakdown of step time, omitting parts that round to 0 %.
func (p *Progress) shares(b *strings.Builder) {
	all := 0.0
	for _, t := range p.times {
		all += t
	}
	sep := " · "
	for i, t := range p.times {
		if share := 100 * t / all; share >= 0.5 {
			fmt.Fprintf(b, "%s%s %.0f %%", sep, PartNames[i], share)
			sep = " "
		}
	}
}

const barCells = 18

// bar draws a progress bar.
func bar(done, of int) string {
	full := min(barCells, max(0, barCells*done/max(of, 1)))
	return strings.Repeat("━", full) + strings.Repeat("─", barCells-full)
}
