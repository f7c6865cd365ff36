package display

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/launcher/words"
)

// A Table formats rows of text in aligned columns. Control characters in a cell become spaces, so that a user's
// text can't move the cursor or shift a column.
type Table struct {
	text bytes.Buffer
	rows *tabwriter.Writer
}

// NewTable returns an empty table.
func NewTable() *Table {
	t := new(Table)
	t.rows = tabwriter.NewWriter(&t.text, 0, 0, 2, ' ', 0)
	return t
}

// Row adds a row. It may modify the cells slice.
func (t *Table) Row(cells ...string) {
	for i, cell := range cells {
		cells[i] = words.Line(cell)
	}
	_, _ = fmt.Fprintln(t.rows, strings.Join(cells, "\t")) // writing to memory cannot fail
}

// Print writes the table, without trailing spaces.
func (t *Table) Print(w io.Writer) error {
	_ = t.rows.Flush() // writing to memory cannot fail
	var text strings.Builder
	for line := range strings.Lines(t.text.String()) {
		text.WriteString(strings.TrimRight(line, " \n") + "\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}
