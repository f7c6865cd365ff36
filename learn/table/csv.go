package table

import (
	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
)

// csvRows iterates over the rows in one piece (a byte range) of a CSV file.
type csvRows struct {
	piece  piece
	rows   *tablefile.Records
	places []int // index of each field in a record
	group  int   // index of the group column
	record []string
}

func (f *file) openCSV(p piece, places []int, group int) (*csvRows, error) {
	rows, err := f.reader.Records(f.head, text.Place{File: p.From}, p.Line)
	return &csvRows{piece: p, rows: rows, places: places, group: group}, err
}

func (r *csvRows) next() (beyond bool, err error) {
	if r.record, err = r.rows.Read(); err != nil {
		return false, err
	}
	return r.rows.Place().File >= r.piece.To, nil
}

func (r *csvRows) line() int { return r.rows.Line(0) }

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

func (r *csvRows) close() { r.rows.Close() }
