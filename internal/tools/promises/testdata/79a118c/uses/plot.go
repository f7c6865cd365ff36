package uses

import (
	"io"

	"github.com/gorun-ml/gorun/benchmarks/plot"
)

var (
	_ func(io.Writer, plot.Chart) error                     = plot.DrawSVG
	_ func(*plot.Measured, string, []plot.Limit) plot.Chart = plot.AllReduce
	_ func(*plot.Measured, string) []plot.Line              = (*plot.Measured).Lines
	_ func(plot.Limit) plot.Line                            = plot.Limit.Line

	_ = []plot.Unit{plot.Number, plot.Bytes, plot.Micros, plot.Percent, plot.Powers}
	_ = plot.Chart{
		Title: "", Note: "", X: plot.Axis{Name: "", Unit: plot.Number, Log: true, From: 0.5, To: 1.5}, Y: plot.Axis{},
		Lines: []plot.Line{{Name: "", Points: []plot.Point{{X: 0.5, Y: 0.5}}, Ours: true, Dashed: true, Marked: true}},
	}
)
