// Package display formats what commands show in a terminal: aligned tables, and status rows that are redrawn in place.
package display

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Screen shows lines that stay and, on a terminal, rows below them that change. It ignores write
// errors, because nothing depends on whether anybody can read it.
type Screen struct {
	To   *journal.Sink
	rows []string // that are drawn
}

// Say adds a line that begins with "gorun:".
func (s *Screen) Say(format string, args ...any) {
	s.Print("gorun: " + words.Line(fmt.Sprintf(format, args...)))
}

// Print adds lines as they are.
func (s *Screen) Print(lines ...string) {
	s.Draw(nil)
	_, _ = io.WriteString(s.To.W, strings.Join(lines, "\n")+"\n")
}

// Draw replaces the rows of the previous call.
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
