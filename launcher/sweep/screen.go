package sweep

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// screen is what people see of a sweep: lines that stay and, on a terminal, rows below them that change.
// Nothing depends on whether anybody can read it.
type screen struct {
	to   *journal.Sink
	rows []string // that are drawn
}

// say adds a line of gorun's.
func (s *screen) say(format string, args ...any) {
	s.print("gorun: " + words.Line(fmt.Sprintf(format, args...)))
}

// print adds lines as they are.
func (s *screen) print(lines ...string) {
	s.draw(nil)
	_, _ = io.WriteString(s.to.W, strings.Join(lines, "\n")+"\n")
}

// draw puts rows in the place of the last ones.
func (s *screen) draw(rows []string) {
	if slices.Equal(rows, s.rows) {
		return
	}
	var text strings.Builder
	if len(s.rows) > 0 {
		fmt.Fprintf(&text, "\r\x1b[%dA\x1b[J", len(s.rows))
	}
	for _, row := range rows {
		text.WriteString(journal.Clip(row, s.to.Width()-1) + "\n")
	}
	s.rows = rows
	_, _ = io.WriteString(s.to.W, text.String())
}
