package journal

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/gorun-ml/gorun/internal/control"
)

// maxSketches limits how many sketches are shown at a time, since those of different ranks are usually alike. A
// sketch is the current state of a line that a rank keeps redrawing, such as a progress bar.
const maxSketches = 8

// A lineSource identifies one output stream of one rank.
type lineSource struct {
	rank int
	from control.Origin
}

// sketched records the current text of a line that a rank keeps redrawing, such as a progress bar. Empty text means
// that the line was erased. sketched returns true if there is no terminal on which to update the line in place, so
// that the caller must print it normally.
func (o *Output) sketched(to *Sink, by lineSource, line []byte) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(line) == 0 {
		delete(o.sketches, by)
		return false
	}
	o.sketches[by] = sketchOf{string(line), o.inPlace(to)}
	return !o.inPlace(to)
}

// finished returns the part of a rank's completed lines that has not been printed yet. The first line may already
// have been printed while the rank was still redrawing it.
func (o *Output) finished(by lineSource, lines []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, drawn := o.sketches[by]
	if !drawn || len(lines) == 0 {
		return lines
	}
	delete(o.sketches, by)
	if rest, same := strings.CutPrefix(string(lines), last.line); same {
		return []byte(rest)
	}
	return lines
}

// inPlace reports whether lines that ranks redraw, such as progress bars, are updated in place on the given sink.
// They then appear above the live progress line.
func (o *Output) inPlace(to *Sink) bool { return to.Terminal && o.Live() }

// sketchOf is the current state of a line that a rank is redrawing.
type sketchOf struct {
	line    string
	inPlace bool
}

// rows returns the rows to draw at the bottom of the terminal: the lines that ranks are redrawing, such as progress
// bars, and then the live progress line.
func (o *Output) rows() (rows []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	columns := o.Stderr.Width() - 1
	all := slices.SortedFunc(maps.Keys(o.sketches), func(a, b lineSource) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.from, b.from))
	})
	for _, by := range all {
		if s := o.sketches[by]; s.inPlace && len(rows) < maxSketches {
			rows = append(rows, Clip(printable(s.line), columns))
		}
	}
	if o.live != "" {
		rows = append(rows, Clip(o.live, columns))
	}
	return rows
}

// escapes matches the ECMA-48 control sequences that color text or move the cursor.
var escapes = regexp.MustCompile("\x1b\\[[0-?]*[ -/]*[@-~]")

// printable removes the control characters and sequences from a line.
func printable(line string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case unicode.IsControl(r):
			return -1
		}
		return r
	}, escapes.ReplaceAllString(line, ""))
}

// redrawn returns the text and escape sequences that replace old, the rows at the bottom of the terminal, with the
// new rows.
func redrawn(old, rows []string) string {
	if len(old) <= 1 && len(rows) == 1 {
		return "\r" + rows[0] + "\x1b[K"
	}
	return wiped(old) + strings.Join(rows, "\n")
}

// wiped returns the escape sequences that erase the given rows at the bottom of the terminal.
func wiped(rows []string) string {
	switch len(rows) {
	case 0:
		return ""
	case 1:
		return "\r\x1b[K"
	}
	return fmt.Sprintf("\r\x1b[%dA\x1b[J", len(rows)-1)
}
