package text

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// Table is how a text has rows of fields: as CSV, in any dialect.
type Table struct {
	Form
	Comma rune `json:"comma,omitempty"` // between fields, where that is no comma
	Above int  `json:"above,omitempty"` // bytes of text above the table: a title, or sep=; for Excel
	Lines int  `json:"lines,omitempty"` // that these are
	Loose bool `json:"loose,omitempty"` // a space stands between separators and quotes
}

// separators are those that are looked for, the surest first: in a table with semicolons, commas
// may stand in each number.
var separators = []rune{'\t', ';', '|', ','}

// SurveyTable finds out how a text is stored and its fields are separated. encoding and comma are
// what the user says, if anything.
func SurveyTable(f io.ReadSeeker, encoding string, comma rune) (t Table, err error) {
	if t.Form, err = Survey(f, encoding); err != nil {
		return t, err
	}
	in, err := t.Open(f, Place{})
	if err != nil {
		return t, err
	}
	start := make([]byte, blockSize)
	n, err := io.ReadFull(in, start)
	switch {
	case err == nil: // the last line may be cut off
		n = strings.LastIndexByte(string(start), '\n') + 1
	case !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return t, err
	}
	text := string(start[:n])
	line, _, _ := strings.Cut(text, "\n")
	if hint := []rune(strings.Trim(strings.TrimSpace(line), `"`)); len(hint) == 5 && strings.EqualFold(string(hint[:4]), "sep=") {
		t.Comma, t.Above = hint[4], min(n, len(line)+1)
	}
	if comma == 0 {
		comma = t.Comma
	}
	if comma == 0 {
		comma = separator(text)
	}
	t.Loose = !unicode.IsSpace(comma) && strings.Contains(text, string(comma)+` "`)
	t.Above += title(text[t.Above:], comma)
	t.Lines = strings.Count(text[:t.Above], "\n")
	if t.Comma = comma; comma == ',' {
		t.Comma = 0
	}
	return t, nil
}

// Commas says whether fields are separated by commas, which then stand in no number.
func (t Table) Commas() bool { return t.Comma == 0 }

// title is the length of what stands above a table of several columns: lines without any separator,
// or a single field with an empty row below it, or with names and then numbers.
func title(text string, comma rune) (above int) {
	r := newReader(strings.NewReader(text), comma)
	next := func() (fields []string, filled int) {
		fields, err := r.Read()
		for _, f := range fields {
			if strings.TrimSpace(f) != "" {
				filled++
			}
		}
		if err != nil {
			return nil, -1
		}
		return fields, filled
	}
	fields, filled := next()
	for filled == 1 && strings.TrimSpace(fields[0]) != "" {
		at, alone := int(r.InputOffset()), len(fields) == 1
		fields, filled = next()
		for filled == 0 {
			alone = true
			at = int(r.InputOffset())
			fields, filled = next()
		}
		switch {
		case filled > 2 && filled == len(fields) && !slices.ContainsFunc(fields, numeric):
			if fields, _ = next(); alone || slices.ContainsFunc(fields, numeric) {
				return at
			}
			return above // names of which most are missing, above texts
		case !alone || filled < 0:
			return above
		case filled > 1:
			return at
		}
	}
	return above
}

// numeric says whether a field is a number, which no column is called.
func numeric(field string) bool {
	_, err := new(Decimals).Number(strings.TrimSpace(field), 1)
	return err == nil || errors.Is(err, ErrAmbiguous)
}

// surveyed is how many rows tell a table's separator.
const surveyed = 50

// separator is the one by which the largest part of the rows has as many fields, and more than one. A
// separator within texts cuts some of them, and each differently.
func separator(text string) rune {
	best, most, of := ',', 0, 1
	for _, comma := range separators {
		if !strings.ContainsRune(text, comma) {
			continue
		}
		r := newReader(strings.NewReader(text), comma)
		counts, all := map[int]int{}, 0
		for ; all < surveyed; all++ {
			fields, err := r.Read()
			if err != nil {
				break
			}
			if len(fields) > 1 {
				counts[len(fields)]++
			}
		}
		for _, rows := range counts {
			if rows*of > most*all {
				best, most, of = comma, rows, all
			}
		}
	}
	return best
}

// newReader reads the beginning of a text, of which little is known yet.
func newReader(in io.Reader, comma rune) *csv.Reader {
	r := csv.NewReader(in)
	r.Comma, r.ReuseRecord, r.FieldsPerRecord, r.LazyQuotes = comma, true, -1, true
	return r
}

// Rows reads the rows of a table.
type Rows struct {
	*records
	text  *Reader
	width int // of all rows, once it is known
}

// Rows begins at a place: the zero Place is the beginning of the table, others are of rows.
func (t Table) Rows(f io.ReadSeeker, from Place) (*Rows, error) {
	in, err := t.Open(f, from)
	if err != nil {
		return nil, err
	}
	r := &Rows{records: newRecords(in, t.Comma, t.Loose), text: in}
	if from == (Place{}) {
		r.next, r.lines = int64(t.Above), t.Lines
		_, err = r.in.Discard(t.Above)
	}
	return r, err
}

// ParseError is a line that has no fields, or too many or too few.
type ParseError struct {
	Line, Character int // from 1; no character where the whole line is meant
	Err             error
}

// Error names the place.
func (e *ParseError) Error() string {
	if e.Character == 0 {
		return fmt.Sprintf("line %d %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d, character %d: %v", e.Line, e.Character, e.Err)
}

// Unwrap is what is wrong.
func (e *ParseError) Unwrap() error { return e.Err }

// WidthError is a row with more or fewer fields than the header.
type WidthError struct{ Fields, Want int }

// Error names both numbers.
func (e *WidthError) Error() string { return fmt.Sprintf("has %d fields, want %d", e.Fields, e.Want) }

// Header is the columns' names. Columns at the end that have none are no part of the table, if
// they are empty.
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

// Expect says how many fields a row has, where no Header does.
func (r *Rows) Expect(width int) { r.width = width }

// Read is the next row, valid until the one after it; io.EOF after the last. Rows without any
// text, as a spreadsheet saves its empty ones, are left out.
func (r *Rows) Read() ([]string, error) {
	for {
		fields, err := r.read()
		if err != nil {
			return nil, err
		}
		if r.blank(fields) {
			continue
		}
		if r.width > 0 && len(fields) != r.width {
			if len(fields) < r.width || strings.Join(fields[r.width:], "") != "" {
				return nil, &ParseError{Line: r.Line(0), Err: &WidthError{len(fields), r.width}}
			}
			fields = fields[:r.width]
		}
		if !totals(fields) {
			return fields, nil
		}
		// Looking ahead may refill the buffer in which the fields lie.
		for i, field := range fields {
			fields[i] = strings.Clone(field)
		}
		if _, err := r.in.Peek(1); errors.Is(err, io.EOF) {
			return nil, &ParseError{Line: r.Line(0), Err: fmt.Errorf("has totals (%s), not data: remove it", fields[0])}
		}
		return fields, nil
	}
}

// sums are what a spreadsheet's last row is often called.
var sums = []string{"total", "totals", "grand total", "sum", "gesamt", "summe", "somme", "suma", "totale"}

// totals says whether a last row holds the sums of the others: it is called so, and has numbers, or gaps
// where there is nothing to sum.
func totals(fields []string) bool {
	return len(fields) > 1 && among(sums, strings.TrimSpace(fields[0])) &&
		!slices.ContainsFunc(fields[1:], func(field string) bool { return strings.TrimSpace(field) != "" && !numeric(field) })
}

// blank says whether a row says nothing. A pair of quotes alone is a missing value.
func (r *Rows) blank(fields []string) bool {
	for _, f := range fields {
		if strings.TrimSpace(f) != "" {
			return false
		}
	}
	return len(fields) > 1 || !r.quoted
}

// Line is the number of the line, from 1, in which a field of the last row begins.
func (r *Rows) Line(field int) int { return r.lineOf(field) }

// Place is where the last row begins, in a table that is read from its beginning.
func (r *Rows) Place() Place { return r.text.Place(r.at) }
