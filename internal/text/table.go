package text

import (
	"encoding/csv"
	"errors"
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
	t.Comma = comma
	if comma == ',' {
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
		at, alone, width := int(r.InputOffset()), len(fields) == 1, len(fields)
		fields, filled = next()
		for filled == 0 {
			alone = true
			at = int(r.InputOffset())
			fields, filled = next()
		}
		switch {
		case width > 1 && width == len(fields) && Headless(fields, nil):
			return above // a row with missing values, in a table without a header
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
	_, _, ok := Float(field)
	return ok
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
