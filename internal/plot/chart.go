// Package plot draws charts, either as SVG that is legible on light and dark backgrounds or as text for a terminal.
package plot

import (
	"bytes"
	"errors"
	"fmt"
	"html"
	"io"
	"math"
	"strings"
	"unicode"
)

// A Point is one data point of a [Line].
type Point struct{ X, Y float64 }

// A Line is a data series, sorted by X.
type Line struct {
	Name      string // label at the end of the line; may be empty
	Points    []Point
	Ours      bool // highlight the line: thick, in one of the first colors
	Dashed    bool // for a bound or a prediction
	Marked    bool // draw a marker at each point; a single point always gets one
	Scattered bool // draw only markers; points may be in any order
	Extends   bool // extrapolates the previous line, in its color and with hollow markers
}

// A Chart is a set of lines with shared axes.
type Chart struct {
	Title, Note string
	X, Y        Axis
	Lines       []Line
}

// Chart dimensions, in pixels.
const (
	width, height = 900, 520
	left, right   = 80, 190 // the right margin holds the line labels
	top, bottom   = 66, 56
	apart         = 15 // minimum distance between labels
)

// DrawSVG writes a chart to out as an SVG image.
func DrawSVG(out io.Writer, c Chart) error { return DrawGrid(out, 1, c) }

// DrawGrid draws charts into one SVG, row by row. It writes nothing if any chart cannot be drawn.
func DrawGrid(out io.Writer, columns int, charts ...Chart) error {
	if len(charts) == 0 {
		return errNothing
	}
	w, h := width*columns, height*((len(charts)+columns-1)/columns)
	b := new(bytes.Buffer)
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" `+
		`font-family="system-ui, sans-serif" font-size="12">`+"\n", w, h, w, h)
	fmt.Fprint(b, style)
	fmt.Fprintf(b, `<rect class="page" width="%d" height="%d"/>`+"\n", w, h)
	for i, c := range charts {
		if i > 0 {
			fmt.Fprintf(b, `<g transform="translate(%d %d)">`+"\n", i%columns*width, i/columns*height)
		}
		if err := c.draw(b); err != nil {
			return err
		}
		if i > 0 {
			fmt.Fprint(b, "</g>\n")
		}
	}
	fmt.Fprint(b, "</svg>\n")
	_, err := b.WriteTo(out)
	return err
}

var errNothing = errors.New("plot: there is nothing to draw")

// printable removes the characters that are not valid text in XML or on a terminal.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return -1
		}
		return r
	}, s)
}

func escaped(s string) string { return html.EscapeString(printable(s)) }

// draw writes the SVG elements of a chart, positioned at the origin.
func (c Chart) draw(b io.Writer) error {
	x, y, err := c.frame()
	if err != nil {
		return err
	}
	fmt.Fprintf(b, `<text x="%d" y="28" font-size="17" class="ink">%s</text>`+"\n", left, escaped(c.Title))
	fmt.Fprintf(b, `<text x="%d" y="48" class="soft">%s</text>`+"\n", left, escaped(c.Note))
	for _, t := range x.ticks {
		fmt.Fprintf(b, `<path class="grid" d="M%.1f %dV%d"/><text class="soft" x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n",
			x.at(t.value), top, height-bottom, x.at(t.value), height-bottom+18, t.name)
	}
	for _, t := range y.ticks {
		fmt.Fprintf(b, `<path class="grid" d="M%d %.1fH%d"/><text class="soft" x="%d" y="%.1f" text-anchor="end">%s</text>`+"\n",
			left, y.at(t.value), width-right, left-8, y.at(t.value)+4, t.name)
	}
	fmt.Fprintf(b, `<text class="soft" x="%d" y="%d" text-anchor="middle">%s</text>`+"\n", (left+width-right)/2, height-14, escaped(c.X.Name))
	fmt.Fprintf(b, `<text class="soft" transform="translate(20 %d) rotate(-90)" text-anchor="middle">%s</text>`+"\n", (top+height-bottom)/2, escaped(c.Y.Name))
	c.lines(b, x, y)
	return nil
}

// frame returns the scales of both axes, fitted to all points.
func (c Chart) frame() (x, y scale, err error) {
	var xs, ys []float64
	for _, l := range c.Lines {
		for _, p := range l.Points {
			xs, ys = append(xs, p.X), append(ys, p.Y)
		}
	}
	if len(xs) == 0 {
		return x, y, errNothing
	}
	if x, err = c.X.scale(xs, left, width-right); err != nil {
		return x, y, err
	}
	y, err = c.Y.scale(ys, height-bottom, top)
	return x, y, err
}

// lines writes the SVG elements of the chart's data series, with their markers and labels. Highlighted series are
// drawn last, on top.
func (c Chart) lines(b io.Writer, x, y scale) {
	colours := c.colors()
	places := c.places(y)
	for _, ours := range []bool{false, true} {
		for i, l := range c.Lines {
			if l.Ours != ours || len(l.Points) == 0 {
				continue
			}
			class := fmt.Sprintf("line c%d", colours[i])
			if l.Ours {
				class += " ours"
			}
			if l.Dashed {
				class += " dashed"
			}
			if !l.Scattered {
				fmt.Fprintf(b, `<path class="%s" d="`, class)
				for k, p := range l.Points {
					command := 'L'
					if k == 0 {
						command = 'M'
					}
					fmt.Fprintf(b, "%c%.1f %.1f", command, x.at(p.X), y.at(p.Y))
				}
				fmt.Fprint(b, `"/>`)
			}
			if l.Marked || l.Scattered || len(l.Points) == 1 {
				mark := "mark"
				if l.Extends {
					mark = "line"
				}
				for _, p := range l.Points {
					fmt.Fprintf(b, `<circle class="%s c%d" cx="%.1f" cy="%.1f" r="3"/>`, mark, colours[i], x.at(p.X), y.at(p.Y))
				}
			}
			if l.Name == "" {
				continue
			}
			end := l.Points[len(l.Points)-1]
			weight := ""
			if l.Ours {
				weight = ` font-weight="bold"`
			}
			fmt.Fprintf(b, `<path class="leader c%d" d="M%.1f %.1fL%d %.1f"/>`, colours[i], x.at(end.X)+3, y.at(end.Y), width-right+16, places[i])
			fmt.Fprintf(b, `<text class="name c%d" x="%d" y="%.1f"%s>%s</text>`+"\n", colours[i], width-right+20, places[i]+4, weight, escaped(l.Name))
		}
	}
}

// colors returns the palette index of each line in the chart. Highlighted lines get the first colors, dashed lines
// get the last, and other lines cycle through the rest.
func (c Chart) colors() []int {
	of, ours, others := make([]int, len(c.Lines)), 0, 0
	for i, l := range c.Lines {
		switch {
		case l.Extends && i > 0:
			of[i] = of[i-1]
		case l.Ours:
			of[i] = ours % highlightColors
			ours++
		case l.Dashed:
			of[i] = len(palette) - 1
		default:
			of[i] = highlightColors + others%(len(palette)-1-highlightColors)
			others++
		}
	}
	return of
}

// places returns the y position of each data series' label. A label is level with the last point of its series, and
// is shifted just enough not to overlap other labels.
func (c Chart) places(y scale) []float64 {
	at := make([]float64, len(c.Lines))
	order := make([]int, 0, len(c.Lines))
	for i, l := range c.Lines {
		if n := len(l.Points); n > 0 && l.Name != "" {
			at[i] = y.at(l.Points[n-1].Y)
			k := len(order)
			order = append(order, i)
			for ; k > 0 && at[order[k-1]] > at[i]; k-- {
				order[k] = order[k-1]
			}
			order[k] = i
		}
	}
	// Push labels down from the top, then up from the bottom. At worst they form a solid stack.
	last := math.Inf(-1)
	for _, i := range order {
		at[i] = max(at[i], last+apart)
		last = at[i]
	}
	last = float64(height-bottom) + apart
	for k := len(order) - 1; k >= 0; k-- {
		at[order[k]] = min(at[order[k]], last-apart)
		last = at[order[k]]
	}
	return at
}
