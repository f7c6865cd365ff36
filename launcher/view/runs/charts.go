package runs

import (
	"io"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/plot"
)

const (
	// drawnPoints is the number of points to which curves are downsampled. Averaging over more steps reduces noise.
	drawnPoints = 128
	// markedPoints is the length up to which a curve is drawn with a marker at each point.
	markedPoints = 32
	// nameWidth is the maximum width of a line's label.
	nameWidth = 23
	// logarithmic is the ratio of largest to smallest loss above which the axis is logarithmic.
	logarithmic = 30
)

// DrawSVG plots each metric against steps and against time, side by side.
func (c Comparison) DrawSVG(w io.Writer) error {
	var all []plot.Chart
	for _, m := range c.Metrics {
		all = append(all, c.charts(m.Name)...)
	}
	return plot.DrawGrid(w, 2, all...)
}

// DrawText plots one metric against steps and, below that, against time.
func (c Comparison) DrawText(w io.Writer, metric string, s plot.Screen) error {
	for _, chart := range c.charts(metric) {
		if _, err := io.WriteString(w, "\n"); err != nil {
			return err
		}
		if err := plot.DrawText(w, chart, s); err != nil {
			return err
		}
	}
	return nil
}

// charts returns the charts of a metric against steps and against time, or nil if no run has a curve for it.
func (c Comparison) charts(metric string) []plot.Chart {
	least, most, longest := math.Inf(1), math.Inf(-1), 0.0
	curves := make([]Curve, len(c.Runs))
	for i, k := range c.Runs {
		curves[i] = slices.Clone(k.Curves[metric]).thinned(drawnPoints)
		for _, p := range curves[i] {
			least, most, longest = min(least, p.Value), max(most, p.Value), max(longest, p.Seconds)
		}
	}
	if least > most {
		return nil
	}
	unit, each := "seconds", 1.0
	switch {
	case longest > 5*3600:
		unit, each = "hours", 3600
	case longest > 5*60:
		unit, each = "minutes", 60
	}
	y := plot.Axis{Name: metric, Log: metric == lossName && least > 0 && most > logarithmic*least}
	return []plot.Chart{
		{Title: metric + " over steps", X: plot.Axis{Name: "step", Unit: plot.Count}, Y: y, Lines: c.lines(curves, steps)},
		{
			Title: metric + " over time", X: plot.Axis{Name: unit + " since the start"}, Y: y,
			Lines: c.lines(curves, func(p Point) float64 { return p.Seconds / each }),
		},
	}
}

// lines returns one chart line for each compared run's curve. Each is labeled with the job ID and with as many as
// fit of the settings in which the runs differ. The function on gives a point's x coordinate.
func (c Comparison) lines(curves []Curve, on axis) (all []plot.Line) {
	for i, curve := range curves {
		l := plot.Line{Name: c.Runs[i].Job, Marked: len(curve) <= markedPoints}
		for _, d := range c.Settings {
			if v := d.Values[i]; v != nil && len(l.Name)+len(d.Name)+len(*v)+2 <= nameWidth {
				l.Name += " " + d.Name + "=" + *v
			}
		}
		l.Name = shortened(l.Name, nameWidth)
		for _, p := range curve {
			l.Points = append(l.Points, plot.Point{X: on(p), Y: p.Value})
		}
		all = append(all, l)
	}
	return all
}
