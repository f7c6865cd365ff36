package sweep

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/plot"
	"github.com/gorun-ml/gorun/launcher/words"
)

const plotName = "sweep.svg"

// The chart of learning curves shows the best drawnCurves trials, and labels the best namedCurves.
const (
	drawnCurves = 50
	namedCurves = 4
)

// draw writes the sweep's charts to its directory and, on a terminal, also shows the best curves.
func (r *runner) draw() (path string, err error) {
	var text, svg bytes.Buffer
	if r.screen.To.Terminal {
		plain, _ := r.lookup("NO_COLOR")
		room := plot.Screen{Columns: min(r.screen.To.Width()-1, 100), Rows: 12, Colour: plain == ""}
		if err := plot.DrawText(&text, r.study.curves(namedCurves), room); err != nil {
			return "", err
		}
		r.screen.Print(strings.TrimSuffix(text.String(), "\n"))
	}
	charts := []plot.Chart{r.study.curves(drawnCurves)}
	for i, d := range r.study.space.dims {
		charts = append(charts, r.study.effect(i, d))
	}
	if err := plot.DrawGrid(&svg, 2, charts...); err != nil {
		return "", err
	}
	path = filepath.Join(r.Dir, plotName)
	return path, os.WriteFile(path, svg.Bytes(), 0o644)
}

// curves returns a chart of the metric by epoch, with one line for each of the best trials. The parameter most
// limits the number of lines.
func (s *study) curves(most int) plot.Chart {
	c := plot.Chart{Title: s.Metric + " of the best trials", X: plot.Axis{Name: "epoch"}}
	ranking := s.ranking()
	for i, t := range ranking[:min(len(ranking), most)] {
		line := plot.Line{Ours: i == 0}
		if i < namedCurves {
			line.Name = "trial " + strconv.Itoa(t.number)
		}
		for _, at := range t.curve {
			line.Points = append(line.Points, plot.Point{X: float64(at.Epoch), Y: at.Value})
		}
		c.Lines = append(c.Lines, line)
	}
	c.Y = s.metricAxis(c.Lines)
	return c
}

// effect returns a scatter plot of each trial's latest metric value against the hyperparameter d, which is
// dimension i of the search space. It uses one color per ASHA rung.
func (s *study) effect(i int, d dimension) plot.Chart {
	c := plot.Chart{Title: s.Metric + " by " + d.name, X: plot.Axis{Name: d.name, Log: d.log}}
	if !d.ordered {
		var legend []string
		for k, choice := range d.choices {
			legend = append(legend, strconv.Itoa(k+1)+": "+choice)
		}
		c.Note = strings.Join(legend, " · ")
	}
	ranking := s.ranking()
	for rung, epochs := range s.rungs {
		line := plot.Line{Scattered: true, Ours: rung == len(ranking[0].values)-1}
		if epochs > 0 {
			line.Name = "up to " + words.Plural(epochs, "epoch")
		}
		for _, t := range ranking {
			if len(t.values) == rung+1 {
				line.Points = append(line.Points, plot.Point{X: d.place(t.point[i]), Y: t.value()})
			}
		}
		if line.Points != nil {
			c.Lines = append(c.Lines, line)
		}
	}
	c.Y = s.metricAxis(c.Lines)
	return c
}

// place returns the x coordinate at which to plot the hyperparameter value at position u in [0, 1]. That is the
// value itself or, for an unordered list, its 1-based index.
func (a *axis) place(u float64) float64 {
	if !a.ordered {
		return float64(a.choice(u) + 1)
	}
	x, _ := strconv.ParseFloat(a.value(u), 64) // the values of an ordered axis are numbers
	return x
}

// metricAxis returns the y axis for a chart of the metric. It is logarithmic if bad values would otherwise flatten
// the good ones.
func (s *study) metricAxis(lines []plot.Line) plot.Axis {
	var all []float64
	for _, l := range lines {
		for _, p := range l.Points {
			all = append(all, p.Y)
		}
	}
	return plot.Axis{Name: s.Metric, Log: !s.Maximize && slices.Min(all) > 0 && slices.Max(all) > 5*slices.Min(all)}
}
