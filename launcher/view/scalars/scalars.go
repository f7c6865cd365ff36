// Package scalars turns steps into the points of named curves, for views that keep curves.
package scalars

import (
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// Point is a finite value of a curve.
type Point struct {
	Name  string
	Step  int
	T     float64 // Unix seconds
	Value float64
}

// windowSeconds is over how long times are averaged. Those of single short steps are noise, and would
// take five times the room of the loss.
const windowSeconds = 1

// Curves follows a job's steps. Its zero value has seen none.
type Curves struct {
	last   journal.Metrics
	closed float64 // when the last window ended

	// These are sums over the window.
	steps, samples, skipped int
	bill                    [len(journal.PartNames)]float64
}

// Step appends the points of a step. Loss, norm and the program's values have one at each step where they
// are known and finite. Times have one a second.
func (c *Curves) Step(points []Point, m *journal.Metrics) []Point {
	switch {
	case m.Step <= c.last.Step: // the job has returned to a checkpoint: the window's steps don't count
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
			points = c.add(points, apart(name), (*m.Values)[name])
		}
	}
	c.steps, c.samples = c.steps+1, c.samples+m.Samples
	if m.Skipped {
		c.skipped++
	}
	for i, ms := range m.Parts() {
		c.bill[i] += ms
	}
	if m.T-c.closed >= windowSeconds {
		points = c.Flush(points)
	}
	return points
}

// Flush appends the means over the steps that have none yet.
func (c *Curves) Flush(points []Point) []Point {
	if c.steps == 0 {
		return points
	}
	total := 0.0
	for i, ms := range c.bill {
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

// End appends the last means, and the values that the job has ended with. Those are the best model's
// where it keeps one, so they need not be the last of their curves.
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

// apart keeps a name of the program's from mixing with gorun's own.
func apart(name string) string {
	if strings.HasPrefix(name, "gorun/") || strings.HasPrefix(name, "gorun.") {
		return "program/" + name
	}
	return name
}
