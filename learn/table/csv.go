package table

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

func (f *file) describeCSV(head []byte, o *Options) error {
	form, err := text.SurveyTable(bytes.NewReader(wholeRunes(head)), "utf-8", o.Comma)
	if err != nil {
		return err
	}
	f.comma, f.loose, f.names, f.start = form.Comma, form.Loose, o.Names, f.size
	in, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer in.Close()
	rows, err := form.Rows(in, text.Place{})
	if err != nil {
		return err
	}
	if rows.Expect(len(o.Names)); len(o.Names) == 0 {
		f.names, err = rows.Header()
	}
	var first []string
	if err == nil {
		first, err = rows.Read()
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return f.malformed(err, 0)
	case len(o.Names) == 0 && text.Headless(f.names, first):
		return fmt.Errorf("line 1 has numbers (%s), not names: name the columns in a line above it, or by --names", short(strings.Join(f.names, ", ")))
	}
	f.start, f.line = rows.Place().File, rows.Line(0)
	return nil
}

// malformed gives an error of parsing its line in the file, and a remedy.
func (f *file) malformed(err error, linesBefore int) error {
	p, ok := errors.AsType[*text.ParseError](err)
	if !ok {
		return err
	}
	p.Line += linesBefore
	switch w, ok := errors.AsType[*text.WidthError](err); {
	case ok && w.Fields < w.Want:
		return fmt.Errorf("%w: it ends before column %q: complete the line, or remove it", err, f.names[w.Fields])
	case ok:
		return fmt.Errorf("%w: put quotes around a text that has the separator in it", err)
	case errors.Is(err, csv.ErrBareQuote), errors.Is(err, csv.ErrQuote):
		return fmt.Errorf("%w: put quotes around the field, and double those inside it", err)
	}
	return err
}

// csvRows reads a piece of a CSV file.
type csvRows struct {
	file   *file
	piece  piece
	in     *os.File
	rows   *text.Rows
	places []int // of the fields in a record
	group  int   // place of its column
	record []string
}

func (f *file) openCSV(p piece, places []int, group int) (*csvRows, error) {
	in, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	r := &csvRows{file: f, piece: p, in: in, places: places, group: group}
	buffered := struct {
		io.Reader
		io.Seeker
	}{bufio.NewReaderSize(in, 64<<10), in}
	if r.rows, err = (text.Table{Comma: f.comma, Loose: f.loose}).Rows(buffered, text.Place{File: p.From}); err != nil {
		in.Close()
		return nil, err
	}
	r.rows.Expect(len(f.names))
	return r, nil
}

func (r *csvRows) next() (beyond bool, err error) {
	if r.record, err = r.rows.Read(); err != nil {
		return false, r.file.malformed(err, r.piece.Line-1)
	}
	return r.piece.From+r.rows.Place().File >= r.piece.To, nil
}

func (r *csvRows) line() int { return r.piece.Line - 1 + r.rows.Line(0) }

func (r *csvRows) key() string { return text.Clean(r.record[r.group]) }

func (r *csvRows) fill(sc *scanner) error {
	row, tallies := sc.row[:len(r.places)], sc.tallies[:len(r.places)]
	for k, at := range r.places {
		if t := &tallies[k]; t.numeric {
			if v, mark, ok := text.Float(r.record[at]); ok && mark&^t.marks == 0 {
				row[k] = v
				continue
			}
		}
		row[k] = sc.cell(k, r.record[at])
	}
	return nil
}

func (r *csvRows) close() { r.in.Close() }
