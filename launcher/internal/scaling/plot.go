package scaling

import (
	"fmt"
	"io"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/plot"
)

// drawSVG draws two charts against the number of ranks: speed-up, and efficiency below it.
func (r Report) drawSVG(w io.Writer) error {
	base, last := r.Points[0], r.Points[len(r.Points)-1]
	ranks := plot.Axis{Name: "ranks", Unit: plot.Powers, Log: true}
	ideal := func(from, to float64) plot.Line {
		ends := []plot.Point{{X: float64(base.Ranks), Y: from}, {X: float64(last.Ranks), Y: to}}
		return plot.Line{Name: "ideal", Dashed: true, Points: ends}
	}
	speedUp := plot.Chart{
		Title: r.title(), Note: r.method(), X: ranks,
		Y:     plot.Axis{Name: "speed-up over " + base.variant().String(), Unit: plot.Powers, Log: true},
		Lines: append(r.lines(func(p Point) float64 { return p.SpeedUp }), ideal(1, float64(last.Ranks)/float64(base.Ranks))),
	}
	efficiency := plot.Chart{
		Title: "Scaling efficiency", Note: r.legend(), X: ranks,
		Y:     plot.Axis{Name: "efficiency", Unit: plot.Percent, To: 1},
		Lines: append(r.lines(func(p Point) float64 { return p.Efficiency }), ideal(1, 1)),
	}
	return plot.DrawGrid(w, 1, speedUp, efficiency)
}

func (r Report) legend() string {
	legend := "solid: measured"
	if slices.ContainsFunc(r.Points, func(p Point) bool { return p.Predicted }) {
		legend += " · hollow marks: predicted, without shared cores"
	}
	if at := slices.IndexFunc(r.Points, func(p Point) bool { return p.Oversubscribed }); at >= 0 {
		legend += fmt.Sprintf(" · measured ranks share cores from %d on", r.Points[at].Ranks)
	}
	return legend
}

// lines returns two chart lines for each all-reduce algorithm, one through its measured points and one through its
// predicted points. y selects the value to plot. The predicted line starts at the measurement that it was
// extrapolated from.
func (r Report) lines(y func(Point) float64) (lines []plot.Line) {
	algorithms := r.algorithms()
	if len(algorithms) == 0 {
		algorithms = []string{control.AlgorithmAuto}
	}
	for _, algorithm := range algorithms {
		measured := plot.Line{Name: algorithm, Marked: true, Ours: len(algorithms) == 1}
		predicted := plot.Line{Name: algorithm + " (pred.)", Marked: true, Dashed: true, Extends: true}
		if len(algorithms) == 1 && algorithm == control.AlgorithmAuto {
			measured.Name, predicted.Name = "measured", "predicted"
		}
		var anchor []plot.Point
		for _, p := range r.Points {
			at := plot.Point{X: float64(p.Ranks), Y: y(p)}
			switch {
			case p.Algorithm != algorithm && p.Ranks > 1:
			case p.Predicted:
				predicted.Points, anchor = slices.Concat(predicted.Points, anchor, []plot.Point{at}), nil
			default:
				measured.Points = append(measured.Points, at)
				if !p.Oversubscribed {
					anchor = []plot.Point{at}
				}
			}
		}
		lines = append(lines, measured, predicted)
	}
	return lines
}
