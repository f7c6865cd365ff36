// Package scalars (implementation detail) converts a job's per-step metrics into named time series, for views such as
// TensorBoard and MLflow.
package scalars

import (
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// A Point is one finite value of a named metric, at one training step.
type Point struct {
	Name  string
	Step  int
	T     float64 // Unix seconds
	Value float64
}

// windowSeconds is the window over which step timings are averaged. Without averaging, the timings of short steps
// would be noisy, and would take five times as much storage as the loss curve.
const windowSeconds = 1

// Curves converts a job's per-step metrics into points of named time series, and averages step timings over
// one-second windows. The zero value is ready to use.
type Curves struct {
	last   journal.Metrics
	closed float64 // when the last window ended

	// Sums over the current window.
	steps, samples, skipped int
	phaseMS                 [len(journal.PartNames)]float64
}

// Step appends the points for a step. The loss, the gradient norm and the program's metrics get a point at every
// step where they are known and finite. Timings get one point per second.
func (c *Curves) Step(points []Point, m *journal.Metrics) []Point {
	switch {
	case m.Step <= c.last.Step: // the job rolled back to a checkpoint, so discard the window
		*c = Curves{}
	case m.Generation != c.last.Generation:
		points = c.Flush(points)
	}
	c.last = *m
	if m.Loss != nil {
		points = c.add(points, "loss", *m.Loss)
	}
	if m.GradNorm != 0 {
		points = c.add(points, "gorun/grad_norm", m.GradNorm)
	}
	if m.Values != nil {
		for _, name := range slices.Sorted(maps.Keys(*m.Values)) {
			points = c.add(points, namespaced(name), (*m.Values)[name])
		}
	}
	c.steps, c.samples = c.steps+1, c.samples+m.Samples
	if m.Skipped {
		c.skipped++
	}
	for i, ms := range m.Parts() {
		c.phaseMS[i] += ms
	}
	if m.T-c.closed >= windowSeconds {
		points = c.Flush(points)
	}
	return points
}

// Flush appends points for the mean step timings and the throughput of the current averaging window, and starts a
// new window.
func (c *Curves) Flush(points []Point) []Point {
	if c.steps == 0 {
		return points
	}
	total := 0.0
	for i, ms := range c.phaseMS {
		points, total = c.add(points, "gorun.step_ms/"+journal.PartNames[i], ms/float64(c.steps)), total+ms
	}
	if c.samples > 0 && total > 0 {
		points = c.add(points, "gorun/samples_per_second", float64(c.samples)/total*1e3)
	}
	if c.last.Epoch > 0 {
		points = c.add(points, "gorun/epoch", float64(c.last.Epoch))
	}
	if c.skipped > 0 {
		points = c.add(points, "gorun/skipped_steps", float64(c.skipped))
	}
	points = c.add(points, "gorun/ranks", float64(c.last.Size))
	*c = Curves{last: c.last, closed: c.last.T}
	return points
}

// End appends to points the step timings of the last averaging window, and the final metric values in v, the job's
// result. If the job keeps its best model, the final values belong to that model, so they may differ from the last
// points of their curves.
func (c *Curves) End(points []Point, v *job.Verdict) []Point {
	points = c.Flush(points)
	if v.Values != nil {
		for _, name := range slices.Sorted(maps.Keys(*v.Values)) {
			points = append(points, Point{"gorun.final/" + name, v.Steps, v.Started + v.Seconds, (*v.Values)[name]})
		}
	}
	return points
}

func (c *Curves) add(points []Point, name string, value float64) []Point {
	return append(points, Point{name, c.last.Step, c.last.T, value})
}

// namespaced prefixes a program's metric name if it could collide with gorun's own names.
func namespaced(name string) string {
	if strings.HasPrefix(name, "gorun/") || strings.HasPrefix(name, "gorun.") {
		return "program/" + name
	}
	return name
}
