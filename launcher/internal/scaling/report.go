package scaling

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Kinds of scaling, by how the global batch changes with the number of ranks.
const (
	strong  = "strong"  // constant
	weak    = "weak"    // proportional
	mixed   = "mixed"   // neither
	unknown = "unknown" // only one size was measured
)

const (
	batchTolerance = 0.05 // relative; a batch that is divided among the ranks may be rounded
	noisySpread    = 0.2
)

// A Report is the result of a scaling benchmark: measured and predicted throughput by job size, and an analysis of
// the bottleneck.
type Report struct {
	Program string `json:"program"`
	Scaling string `json:"scaling"` // strong, weak, mixed or unknown
	// Unit names what throughput counts: "samples", or "batches" if the program reports no sample counts. Each
	// rank's batch then counts as one.
	Unit       string   `json:"unit"`
	Warmup     int      `json:"warmup"`
	Steps      int      `json:"steps"`
	Repeats    int      `json:"repeats"`
	Threads    int      `json:"threads"`  // per rank
	Complete   bool     `json:"complete"` // all jobs have run
	Points     []Point  `json:"points"`   // sorted by size; the first is the baseline
	Bottleneck string   `json:"bottleneck"`
	Notes      []string `json:"notes"`
	Plot       string   `json:"plot,omitempty"` // path of the SVG file
}

// A Point is the throughput at one job size with one all-reduce algorithm. If that job was run several times, the
// Point describes the run with the median throughput.
type Point struct {
	Ranks          int       `json:"ranks"`
	Hosts          int       `json:"hosts"`
	Algorithm      string    `json:"algorithm,omitempty"` // empty for a single rank
	Predicted      bool      `json:"predicted"`
	Oversubscribed bool      `json:"oversubscribed"`  // threads outnumber cores on some host or machine
	Batch          int       `json:"batch,omitempty"` // global
	PerSecond      float64   `json:"samples_per_second"`
	SpeedUp        float64   `json:"speed_up"`          // PerSecond divided by the baseline's
	Efficiency     float64   `json:"efficiency"`        // SpeedUp divided by the ratio of ranks
	Spread         *float64  `json:"spread"`            // range of Repeats divided by PerSecond; null for fewer than two
	Repeats        []float64 `json:"repeats,omitempty"` // the throughput of each job, in the order in which they ran
	Step           Split     `json:"step_ms"`

	samples float64 // per step on average
	setups  []control.Setup
}

func (p Point) variant() variant { return variant{p.Ranks, p.Algorithm} }

// summarize builds the benchmark's report from the measurements of the completed jobs. done must not be empty.
func summarize(plan Plan, done []measurement) Report {
	r := Report{
		Program: plan.Program, Unit: "samples", Warmup: plan.Warmup, Steps: plan.Steps, Repeats: plan.Repeats,
		Threads: plan.Threads, Complete: len(done) == len(plan.schedule()), Notes: []string{},
	}
	var measured []Point
	for _, v := range plan.variants() {
		repeats := slices.DeleteFunc(slices.Clone(done), func(m measurement) bool { return m.variant != v })
		if len(repeats) > 0 {
			measured = append(measured, pointOf(repeats, plan.Threads))
		}
	}
	base := measured[0]
	if base.Batch == 0 {
		r.Unit = "batches"
	}
	r.Scaling = scalingOf(measured)
	predicted, assumptions := predict(plan, r.Scaling, measured)
	r.Points = slices.Concat(measured, predicted)
	slices.SortStableFunc(r.Points, func(a, b Point) int { return cmp.Compare(a.Ranks, b.Ranks) })
	for i := range r.Points {
		p := &r.Points[i]
		p.SpeedUp = p.PerSecond / base.PerSecond
		p.Efficiency = p.SpeedUp * float64(base.Ranks) / float64(p.Ranks)
	}
	r.Bottleneck = r.bottleneck()
	for _, note := range []string{r.ranking(), r.batchNote(plan.Weak), r.coresNote(), r.noiseNote(), assumptions} {
		if note != "" {
			r.Notes = append(r.Notes, note)
		}
	}
	return r
}

// pointOf combines repeated measurements of one job size and algorithm into a Point, which describes the median
// run. With an even number of runs, it uses the slower of the two middle ones.
func pointOf(repeats []measurement, threads int) Point {
	sorted := slices.SortedFunc(slices.Values(repeats), func(a, b measurement) int {
		return cmp.Compare(a.perSecond(), b.perSecond())
	})
	m := sorted[(len(sorted)-1)/2]
	p := Point{
		Ranks: m.ranks, Hosts: len(hostsOf(m.setups)), Algorithm: m.algorithm, Batch: m.batch, PerSecond: m.perSecond(),
		Oversubscribed: tightest(m.setups).share(threads) < 1, Step: m.step, samples: m.samples, setups: m.setups,
	}
	for _, repeat := range repeats {
		p.Repeats = append(p.Repeats, repeat.perSecond())
	}
	if len(repeats) > 1 {
		p.Spread = new((slices.Max(p.Repeats) - slices.Min(p.Repeats)) / p.PerSecond)
	}
	return p
}

// scalingOf classifies the measurements as strong, weak, mixed or unknown scaling. It goes by the batch sizes that
// the program reported, regardless of --weak.
func scalingOf(measured []Point) string {
	base := measured[0]
	grows := func(factor func(Point) float64) bool {
		return !slices.ContainsFunc(measured, func(p Point) bool {
			return !(math.Abs(float64(p.Batch)/float64(base.Batch)/factor(p)-1) <= batchTolerance)
		})
	}
	switch {
	case base.Ranks == measured[len(measured)-1].Ranks:
		return unknown
	case base.Batch == 0:
		return weak
	case grows(func(Point) float64 { return 1 }):
		return strong
	case grows(func(p Point) float64 { return float64(p.Ranks) / float64(base.Ranks) }):
		return weak
	}
	return mixed
}

func (r Report) measured() []Point {
	return slices.DeleteFunc(slices.Clone(r.Points), func(p Point) bool { return p.Predicted })
}

// atLargest returns the measured points of the largest job size, one per all-reduce algorithm, with the fastest
// first.
func (r Report) atLargest() []Point {
	points := r.measured()
	ranks := points[len(points)-1].Ranks
	points = slices.DeleteFunc(points, func(p Point) bool { return p.Ranks < ranks })
	slices.SortStableFunc(points, func(a, b Point) int { return cmp.Compare(b.PerSecond, a.PerSecond) })
	return points
}

// ranking returns a sentence that compares the all-reduce algorithms at the largest job size, or "" if only one was
// measured.
func (r Report) ranking() string {
	points := r.atLargest()
	if len(points) < 2 {
		return ""
	}
	best := points[0]
	text := fmt.Sprintf("At %d ranks %s is fastest", best.Ranks, best.Algorithm)
	for _, p := range points[1:] {
		text += fmt.Sprintf("; %s reaches %s of it", p.Algorithm, percent(p.PerSecond/best.PerSecond))
		if len(p.Repeats) > 1 && slices.Max(p.Repeats) >= slices.Min(best.Repeats) {
			text += ", within the spread"
		}
	}
	return text + "."
}

// batchNote returns a note if the batch did not scale as the user requested.
func (r Report) batchNote(wantWeak bool) string {
	switch {
	case r.Unit != "samples":
		return "The program reports no samples, so each rank's batch is assumed to stay the same; " +
			"with Horovod's API, call hvd.report(samples=N)."
	case r.Scaling == weak && !wantWeak:
		return "The program chooses a batch per rank, so this is weak scaling even without --weak."
	case r.Scaling == strong && wantWeak:
		return "The program keeps its global batch, so this is strong scaling despite --weak."
	}
	return ""
}

// coresNote returns a warning that names the smallest job size at which threads outnumber cores, or "" if there is
// none.
func (r Report) coresNote() string {
	at := slices.IndexFunc(r.Points, func(p Point) bool { return p.Oversubscribed })
	if at < 0 {
		return ""
	}
	p, what := r.Points[at], "Ranks"
	pool := tightest(p.setups)
	if pool.ranks <= pool.cores {
		what = "Threads"
	}
	return fmt.Sprintf("%s outnumber cores from -np %d on: %s. Rows marked * understate how the program scales.",
		what, p.Ranks, pool.describe(r.Threads))
}

// noiseNote returns a warning if the throughput of repeated runs varies widely, and otherwise "".
func (r Report) noiseNote() string {
	worst := 0.0
	for _, p := range r.Points {
		if p.Spread != nil {
			worst = max(worst, *p.Spread)
		}
	}
	if worst <= noisySpread {
		return ""
	}
	return fmt.Sprintf("Repeats of %s differ by up to %s: raise --steps, or use idle machines.",
		words.Plural(r.Steps, "step"), percent(worst))
}

func percent(fraction float64) string { return fmt.Sprintf("%.0f %%", 100*fraction) }
