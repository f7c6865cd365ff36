// Package plot (implementation detail) reads benchmark results and renders them as charts and tables.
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

// Size formats a number of bytes, such as 4 B or 64 KiB.
func Size(bytes int64) string { return plot.Size(bytes) }
