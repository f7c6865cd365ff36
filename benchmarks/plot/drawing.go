// Package plot reads what benchmarks have measured, and makes charts and tables of it.
package plot

import (
	"io"

	"github.com/gorun-ml/gorun/internal/plot"
)

// The parts of a chart.
type (
	Chart = plot.Chart
	Axis  = plot.Axis
	Line  = plot.Line
	Point = plot.Point
	Unit  = plot.Unit
)

// The units of axes.
const (
	Number  = plot.Number
	Bytes   = plot.Bytes
	Micros  = plot.Micros
	Percent = plot.Percent
	Powers  = plot.Powers
)

// DrawSVG draws a chart.
func DrawSVG(out io.Writer, c Chart) error { return plot.DrawSVG(out, c) }

// Size is bytes as people write them: 4 B, 64 KiB.
func Size(bytes int64) string { return plot.Size(bytes) }
