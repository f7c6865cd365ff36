package text

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Rows reads the rows of a CSV file, and checks that they all have the same number of fields.
type Rows struct {
	*records
	table Table
	file  io.ReadSeeker
	text  *Reader
	width int // number of fields per row, once it is known

	empty   Empty
	dropped int
	ahead   []pending
}

// Rows returns a reader that starts at from, which is the Place of a row or the zero Place for the start of the
// table.
func (t Table) Rows(f io.ReadSeeker, from Place) (*Rows, error) {
	in, err := t.Open(f, from)
	if err != nil {
		return nil, err
	}
	r := &Rows{records: newRecords(in, t.Comma, t.Loose), table: t, file: f, text: in}
	if from == (Place{}) {
		r.next, r.lines = int64(t.Above), t.Lines
		_, err = r.in.Discard(t.Above)
	}
	return r, err
}

// A ParseError reports a line that cannot be split into fields or has the wrong number of them.
type ParseError struct {
	Line, Character int // 1-based; Character is 0 if the error applies to the whole line
	Err             error
}

// Error returns the message with its position.
func (e *ParseError) Error() string {
	if e.Character == 0 {
		return fmt.Sprintf("line %d %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d, character %d: %v", e.Line, e.Character, e.Err)
}

// Unwrap returns the underlying error.
func (e *ParseError) Unwrap() error { return e.Err }

// WidthError is a row with more or fewer fields than the header.
type WidthError struct{ Fields, Want int }

// Error returns a message with both field counts.
func (e *WidthError) Error() string { return fmt.Sprintf("has %d fields, want %d", e.Fields, e.Want) }

// Header reads the header row and returns the column names. Trailing unnamed columns are dropped, and must be empty
// in all rows. Call Header before [Rows.Keep], so that empty rows above the header are skipped.
func (r *Rows) Header() ([]string, error) {
	fields, err := r.Read()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, f := range fields {
		names = append(names, strings.Clone(Clean(f)))
	}
	for len(names) > 1 && names[len(names)-1] == "" {
		names = names[:len(names)-1]
	}
	r.width = len(names)
	return names, nil
}

// Expect sets the number of fields per row, for use without Header.
func (r *Rows) Expect(width int) { r.width = width }

// Empty specifies which empty rows Rows.Read returns instead of skipping them.
type Empty uint8

const (
	// SkipEmpty skips all empty rows, such as the blank rows of a spreadsheet.
	SkipEmpty Empty = iota
	// InnerEmpty keeps the empty rows before the last non-empty row, so that rows keep their positions.
	InnerEmpty
	// AllEmpty is like InnerEmpty, but also keeps trailing rows that consist only of separators. Trailing blank
	// lines are still skipped.
	AllEmpty
)

// Keep sets which empty rows Read returns. An empty row is a line with only separators or, in a one-column table, a
// blank line.
func (r *Rows) Keep(e Empty) { r.empty = e }

// Dropped returns the number of empty rows that Read skipped at the end of the file. It counts only rows that the
// setting of [Rows.Keep] would have kept elsewhere in the file.
func (r *Rows) Dropped() int { return r.dropped }

// Read returns the next row, which is valid until the next call, or io.EOF after the last.
func (r *Rows) Read() ([]string, error) {
	r.emptyLines = r.empty != SkipEmpty && r.width <= 1
	for {
		fields, err := r.take()
		if err != nil {
			return nil, err
		}
		if r.blank(fields) {
			if r.empty == SkipEmpty || len(fields) == 1 && r.width > 1 {
				continue
			}
			width := len(fields)
			if (r.empty == InnerEmpty || width == 1) && r.isLast() {
				r.dropped++
				continue
			}
			return make([]string, cmp.Or(r.width, width)), nil
		}
		if r.width > 0 && len(fields) != r.width {
			if len(fields) < r.width || strings.Join(fields[r.width:], "") != "" {
				return nil, &ParseError{Line: r.Line(0), Err: &WidthError{len(fields), r.width}}
			}
			fields = fields[:r.width]
		}
		if r.moreBuffered() {
			return fields, nil
		}
		if label, may := mayBeTotals(fields); !may || label < 0 && fields[0] != "" { // the check rereads the file
			return fields, nil
		}
		fields = cloned(fields) // reading ahead refills the buffer that they point into
		if r.isLast() {
			err = r.checkTotals(fields)
		}
		return fields, err
	}
}

// moreBuffered reports whether the read buffer shows that another row with a value follows. It is a cheap way to
// rule out that a row is the last.
func (r *Rows) moreBuffered() bool {
	buffered, _ := r.in.Peek(r.in.Buffered())
	for _, b := range buffered {
		if (b-'0' < 10 || (b|0x20)-'a' < 26) && b != r.comma[0] {
			return true
		}
	}
	return false
}

// pending is a record that has been read ahead, or the error that ended the reading.
type pending struct {
	position
	fields []string
	err    error
}

// take returns the next CSV record, from the read-ahead queue if that is not empty.
func (r *Rows) take() ([]string, error) {
	if len(r.ahead) == 0 {
		return r.read()
	}
	p := r.ahead[0]
	r.ahead, r.position = r.ahead[1:], p.position
	return p.fields, p.err
}

// isLast reports whether only empty rows follow. It reads ahead to the next row that has a value.
func (r *Rows) isLast() bool {
	current := r.position
	for more := len(r.ahead) == 0; more; {
		r.breaks = nil
		fields, err := r.read()
		if n := len(r.ahead); n > 0 && slices.Equal(fields, r.ahead[n-1].fields) { // a sheet may end in a million empty rows
			fields = r.ahead[n-1].fields
		} else {
			fields = cloned(fields)
		}
		r.ahead = append(r.ahead, pending{r.position, fields, err})
		more = err == nil && r.blank(fields)
	}
	r.position = current
	return errors.Is(r.ahead[len(r.ahead)-1].err, io.EOF)
}

func cloned(fields []string) []string {
	own := make([]string, len(fields))
	for i, field := range fields {
		own[i] = strings.Clone(field)
	}
	return own
}

// checkTotals returns an error if the last row holds column totals. It rereads the table, because r may have
// started in the middle.
func (r *Rows) checkTotals(last []string) error {
	again, err := r.table.Rows(r.file, Place{})
	if err != nil {
		return err
	}
	totals := NewTotals(last)
	for previous := []string(nil); ; {
		fields, err := again.read()
		if err != nil { // the end, or a malformed row, which its own reader reports
			break
		}
		if !again.blank(fields) {
			totals.Add(previous)
			previous = cloned(fields)
		}
	}
	if !totals.Found() {
		return nil
	}
	what := "the sums of the columns"
	if totals.label >= 0 {
		what = last[totals.label]
	}
	return &ParseError{Line: r.Line(0), Err: fmt.Errorf("has totals (%s), not data: remove it", what)}
}

// blank reports whether all fields of a row are empty. A line with only a quoted empty string ("") is not blank: it
// is a row with a missing value.
func (r *Rows) blank(fields []string) bool {
	for _, f := range fields {
		if strings.TrimSpace(f) != "" {
			return false
		}
	}
	return len(fields) > 1 || !r.quoted
}

// Line returns the 1-based line on which a field of the last row begins.
func (r *Rows) Line(field int) int { return r.lineOf(field) }

// Place returns the file position of the row that Read last returned, from which Table.Rows can resume reading.
func (r *Rows) Place() Place { return r.text.Place(r.at) }
