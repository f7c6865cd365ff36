package plot

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// A Screen describes the terminal space available for a chart.
type Screen struct {
	Columns int // including the tick labels
	Rows    int // plot area only
	// Colour distinguishes lines by color and draws them with Braille dots. Otherwise each line is drawn with its
	// own character.
	Colour bool
}

const letters = "*o+x#%@&"

// inks lists the terminal colors, as ECMA-48 codes.
var inks = []int{34, 33, 35, 32, 36, 31}

// A cell is one character position on the screen.
type cell struct {
	dots rune // bit mask of dots, as in Unicode's Braille patterns
	line int  // the line that was drawn here last
}

// dotBits holds the bit for each of the 4 × 2 dots of a Unicode Braille character, by row and column. Text charts
// use these dots as pixels.
var dotBits = [4][2]rune{{0x01, 0x08}, {0x02, 0x10}, {0x04, 0x20}, {0x40, 0x80}}

// DrawText draws a chart as lines of text.
func DrawText(out io.Writer, c Chart, s Screen) error {
	x, y, err := c.frame()
	if err != nil {
		return err
	}
	rows, margin := max(s.Rows, 2), 0
	y.from, y.to = float64(rows)-0.5, 0.5
	names := make([]string, rows)
	for _, t := range y.ticks {
		names[int(y.at(t.value))], margin = t.name, max(margin, utf8.RuneCountInString(t.name))
	}
	columns := max(s.Columns-margin-2, 10)
	x.from, x.to = 0.5, float64(columns)-0.5
	var b strings.Builder
	fmt.Fprintln(&b, printable(c.Title))
	for i, row := range c.cells(x, y, columns, rows) {
		edge := "│"
		if names[i] != "" {
			edge = "┤"
		}
		line := fmt.Sprintf("%*s %s", margin, names[i], edge)
		for _, at := range row {
			line += s.letter(at)
		}
		fmt.Fprintln(&b, strings.TrimRight(line, " "))
	}
	indent := strings.Repeat(" ", margin+1)
	fmt.Fprintf(&b, "%s└%s\n%s %s\n%s %*s\n", indent, strings.Repeat("─", columns), indent, marksOf(x, columns), indent, columns, printable(c.X.Name))
	var legend []string
	for i, l := range c.Lines {
		if l.Name != "" && len(l.Points) > 0 {
			legend = append(legend, s.letter(cell{0x36, i})+" "+printable(l.Name))
		}
	}
	if legend != nil {
		fmt.Fprintf(&b, "%s %s\n", indent, strings.Join(legend, "   "))
	}
	_, err = io.WriteString(out, b.String())
	return err
}

// cells rasterizes all lines into rows of cells. The scales must be in units of cells.
func (c Chart) cells(x, y scale, columns, rows int) [][]cell {
	cells := slices.Collect(slices.Chunk(make([]cell, columns*rows), columns))
	for i, l := range c.Lines {
		for k, p := range l.Points {
			from := p
			if k > 0 && !l.Scattered {
				from = l.Points[k-1]
			}
			x0, y0, x1, y1 := x.at(from.X), y.at(from.Y), x.at(p.X), y.at(p.Y)
			n := math.Ceil(max(2*math.Abs(x1-x0), 4*math.Abs(y1-y0), 1))
			for step := 0.0; step <= n; step++ {
				across, down := int(2*(x0+(x1-x0)*step/n)), int(4*(y0+(y1-y0)*step/n))
				at := &cells[min(max(down/4, 0), rows-1)][min(max(across/2, 0), columns-1)]
				at.dots, at.line = at.dots|dotBits[down&3][across&1], i
			}
		}
	}
	return cells
}

func (s Screen) letter(c cell) string {
	switch {
	case c.dots == 0:
		return " "
	case s.Colour:
		return fmt.Sprintf("\x1b[%dm%c\x1b[m", inks[c.line%len(inks)], 0x2800+c.dots)
	}
	return string(letters[c.line%len(letters)])
}

// marksOf returns the row of tick labels below the x axis. It omits labels that don't fit.
func marksOf(x scale, columns int) string {
	row, used := "", 0
	for _, t := range x.ticks {
		n := utf8.RuneCountInString(t.name)
		if at := min(max(int(x.at(t.value))-n/2, 0), columns-n); at > used || used == 0 && at >= 0 {
			row, used = row+strings.Repeat(" ", at-used)+t.name, at+n
		}
	}
	return row
}
