package tablefile

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// Rest is a placeholder in Options.Names for all columns that are not otherwise named. They are called column_1,
// column_2 and so on, by their position in the file.
const Rest = "..."

// named returns the column names for a file without a header. width is the number of fields in its first row. If
// the user's names contain the placeholder Rest ("..."), it is replaced with generated names for the remaining
// columns.
func named(names []string, width int) ([]string, error) {
	at := slices.Index(names, Rest)
	switch {
	case at < 0 && len(names) < width:
		return nil, fmt.Errorf("has %d columns, and --names has %d: name all, or write %s for the others, as in --names %s,y", width, len(names), Rest, Rest)
	case at < 0:
		return slices.Clone(names), nil
	case slices.Contains(names[at+1:], Rest):
		return nil, fmt.Errorf("--names has %s twice: write it once", Rest)
	}
	all := slices.Clone(names[:at])
	for len(all)+len(names[at+1:]) < width {
		all = append(all, "column_"+strconv.Itoa(len(all)+1))
	}
	return append(all, names[at+1:]...), nil
}

func (r *Reader) csvHeader(h *Header) error {
	in, err := r.Content()
	if err != nil {
		return err
	}
	defer in.Close()
	if h.Table, err = text.SurveyTable(in, r.options.Encoding, r.options.Comma); err != nil {
		return err
	}
	rows, err := h.Table.Rows(in, text.Place{})
	if err != nil {
		return err
	}
	names := r.options.Names
	if len(names) == 0 {
		h.second = secondHeader(rows)
		if rows, err = h.Table.Rows(in, text.Place{}); err != nil {
			return err
		}
		h.Names, err = rows.Header()
	} else if h.Names, err = headless(rows, names); err == nil {
		rows, err = h.Table.Rows(in, text.Place{})
	}
	var first []string
	if err == nil {
		rows.Expect(len(h.Names))
		rows.Keep(r.options.Empty)
		first, err = rows.Read()
	}
	if h.Empty = errors.Is(err, io.EOF); h.Empty {
		return nil
	}
	if err != nil {
		return explain(err, h.Names, 0)
	}
	for _, field := range first {
		h.First = append(h.First, strings.Clone(field))
	}
	h.Start, h.Line = rows.Place(), rows.Line(0)
	return nil
}

// headless returns the column names for a CSV file without a header. It reads the first row to count the columns,
// and fits the user's names to that count.
func headless(rows *text.Rows, names []string) ([]string, error) {
	first, err := rows.Read()
	if err != nil {
		return nil, err
	}
	width := len(first)
	for !slices.Contains(names, Rest) && width > len(names) && first[width-1] == "" { // a separator ends each line
		width--
	}
	return named(names, width)
}

// explain adds the line number in the file and a remedy to a parse error.
func explain(err error, names []string, linesBefore int) error {
	p, ok := errors.AsType[*text.ParseError](err)
	if !ok {
		return err
	}
	p.Line += linesBefore
	switch w, ok := errors.AsType[*text.WidthError](err); {
	case ok && w.Fields < w.Want:
		return fmt.Errorf("%w: it ends before column %q: complete the line, or remove it", err, names[w.Fields])
	case ok:
		return fmt.Errorf("%w: put quotes around a text that has the separator in it", err)
	case errors.Is(err, csv.ErrBareQuote), errors.Is(err, csv.ErrQuote):
		return fmt.Errorf("%w: put quotes around the field, and double those inside it", err)
	}
	return err
}

// Records reads the rows of a CSV file.
type Records struct {
	io.Closer
	rows   *text.Rows
	header *Header
	before int // number of lines before the first one that is read
	fields []string
}

// Records returns a reader for the rows of a CSV file, starting at the given position. The zero Place is the first
// row. line is the line number of that position.
func (r *Reader) Records(h *Header, from text.Place, line int) (*Records, error) {
	in, err := r.content(from.File)
	if err != nil {
		return nil, err
	}
	rows, err := h.Table.Rows(in, from)
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	if from == (text.Place{}) {
		line = 1
		if len(r.options.Names) == 0 {
			_, err = rows.Header()
		}
	}
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	rows.Expect(h.Own())
	rows.Keep(r.options.Empty)
	return &Records{Closer: in, rows: rows, header: h, before: line - 1}, nil
}

// Read returns a field for each of the header's names, or io.EOF after the last row. The fields are valid
// until the next call.
func (r *Records) Read() ([]string, error) {
	fields, err := r.rows.Read()
	switch {
	case err != nil:
		return nil, explain(err, r.header.Names, r.before)
	case r.header.Constants == nil:
		return fields, nil
	}
	r.fields = append(append(r.fields[:0], fields...), r.header.Constants...)
	return r.fields, nil
}

// Line returns the line in the file on which a field begins, in the row that Read last returned.
func (r *Records) Line(field int) int { return r.before + r.rows.Line(field) }

// Place returns the file position of the row that Read last returned, from which Reader.Records can resume reading.
func (r *Records) Place() text.Place { return r.rows.Place() }

// Dropped returns the number of empty rows that Read skipped at the end of the file. It counts only rows that
// Options.Empty would have kept elsewhere in the file.
func (r *Records) Dropped() int { return r.rows.Dropped() }
