package text

import (
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"
)

// A Table describes the encoding and CSV dialect of a file.
type Table struct {
	Form
	Comma rune `json:"comma,omitempty"` // field separator; 0 for a comma
	Above int  `json:"above,omitempty"` // bytes of text above the table: a title, or sep=; for Excel
	Lines int  `json:"lines,omitempty"` // number of lines in Above
	Loose bool `json:"loose,omitempty"` // spaces may occur between separators and quotes

	Title string `json:"-"` // first line of the title, if there is one
}

// separators lists the candidate separators, most reliable first. Commas come last because a table with semicolons
// may have a comma in every number.
var separators = []rune{'\t', ';', '|', ','}

// SurveyTable detects a file's encoding and CSV dialect. encoding and comma override detection if they are not
// zero.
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
	hint := t.Above
	t.Above += heading(text[t.Above:], comma)
	t.Above += titleBytes(text[t.Above:], comma)
	t.Title, _, _ = strings.Cut(strings.TrimSpace(text[hint:t.Above]), "\n")
	t.Title = strings.Clone(strings.Trim(t.Title, string(comma)+"\" \r"))
	t.Lines = strings.Count(text[:t.Above], "\n")
	t.Comma = comma
	if comma == ',' {
		t.Comma = 0
	}
	return t, nil
}

// Commas reports whether the file's fields are separated by commas, in which case its numbers are not expected to
// contain commas.
func (t Table) Commas() bool { return t.Comma == 0 }

// titleBytes returns the length in bytes of the rows that [Title] finds at the start of a CSV text.
func titleBytes(text string, comma rune) int {
	r := newReader(strings.NewReader(text), comma)
	r.ReuseRecord = false
	var rows [][]string
	var starts []int
	for len(rows) < TitleSample {
		at := int(r.InputOffset())
		if begin := len(text) - len(strings.TrimLeft(text[at:], "\r\n")); begin > at { // r skips empty lines
			rows, starts, at = append(rows, nil), append(starts, at), begin
		}
		fields, err := r.Read()
		if err != nil {
			break
		}
		rows, starts = append(rows, fields), append(starts, at)
	}
	if n := Title(rows); n > 0 {
		return starts[n]
	}
	return 0
}

// heading returns the length in bytes of the headings and comments above a multi-column table. Such a line has text
// only in its first field. It either has no separators, or is followed by an empty row, or is followed by a row of
// column names and then a row with numbers.
func heading(text string, comma rune) (above int) {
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

// numeric reports whether a field is a number, and therefore not a column name.
func numeric(field string) bool {
	_, _, ok := Float(field)
	return ok
}

// surveyed is the number of rows used to detect the separator.
const surveyed = 50

// separator returns the candidate that splits the largest fraction of rows into the same number of fields, which
// must be more than one. A character that merely occurs inside strings splits rows inconsistently.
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

// newReader returns a lenient CSV reader for detecting the dialect.
func newReader(in io.Reader, comma rune) *csv.Reader {
	r := csv.NewReader(in)
	r.Comma, r.ReuseRecord, r.FieldsPerRecord, r.LazyQuotes = comma, true, -1, true
	return r
}
