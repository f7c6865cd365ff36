// Package display formats terminal output for commands: aligned tables, and status rows that are redrawn in place.
package display

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Screen prints permanent lines and, on a terminal, status rows below them that are redrawn. It ignores write
// errors, because nothing depends on its output being read.
type Screen struct {
	To   *journal.Sink
	rows []string // the status rows currently on screen
}

// Say prints a permanent line with the prefix "gorun: ".
func (s *Screen) Say(format string, args ...any) {
	s.Print("gorun: " + words.Line(fmt.Sprintf(format, args...)))
}

// Print prints permanent lines verbatim.
func (s *Screen) Print(lines ...string) {
	s.Draw(nil)
	_, _ = io.WriteString(s.To.W, strings.Join(lines, "\n")+"\n")
}

// Draw replaces the status rows at the bottom of the terminal with rows. Draw(nil) erases them.
func (s *Screen) Draw(rows []string) {
	if slices.Equal(rows, s.rows) {
		return
	}
	var text strings.Builder
	if len(s.rows) > 0 {
		fmt.Fprintf(&text, "\r\x1b[%dA\x1b[J", len(s.rows))
	}
	for _, row := range rows {
		text.WriteString(journal.Clip(row, s.To.Width()-1) + "\n")
	}
	s.rows = rows
	_, _ = io.WriteString(s.To.W, text.String())
}
