package table

import (
	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
)

// jsonRows iterates over the rows in one piece (a byte range) of a JSON Lines file. A key that a row lacks is a
// missing value.
type jsonRows struct {
	piece  piece
	fields []field
	lines  *tablefile.Lines
	places map[string]int // index in cells of each JSON key
	blank  []string       // initial cells for each row, holding the partition values
	cells  []string       // the current row's cell for each field, followed by its group key
}

func (f *file) openJSON(p piece, sc *schema) (*jsonRows, error) {
	x, err := indexOf(f.names)
	if err != nil {
		return nil, err
	}
	r := &jsonRows{piece: p, fields: sc.Fields, places: map[string]int{}, blank: make([]string, len(sc.Fields)+1)}
	for k := range r.blank {
		name := sc.Group
		if k < len(sc.Fields) {
			name = sc.Fields[k].Name
		} else if name == "" {
			break
		}
		switch at, err := x.one(name, ""); {
		case err != nil: // only other files have that key
		case at < f.head.Own():
			r.places[f.names[at]] = k
		case at < len(f.head.Names):
			r.blank[k] = f.head.Constants[at-f.head.Own()]
		}
	}
	r.lines, err = f.reader.Lines(f.head, text.Place{File: p.From})
	return r, err
}

func (r *jsonRows) next() (beyond bool, err error) {
	row, err := r.lines.Read()
	if err != nil {
		return false, err
	}
	if tablefile.CheckJSON(row) != nil { // it was valid when the columns were found
		return false, errChanged
	}
	r.cells = append(r.cells[:0], r.blank...)
	tablefile.Members(row, func(name, value string) {
		if k, ok := r.places[name]; ok {
			r.cells[k] = tablefile.Cell(value)
			// A fourth decimal keeps the number 1.234 from being read as thousands.
			if n := len(value); n > 4 && value[n-4] == '.' && k < len(r.fields) && !r.fields[k].Text {
				if _, signs, _ := text.Float(value); signs&text.PointOrThousands != 0 {
					r.cells[k] += "0"
				}
			}
		}
	})
	return r.lines.Place().File >= r.piece.To, nil
}

func (r *jsonRows) line() int { return r.piece.Line - 1 + r.lines.Line() }

func (r *jsonRows) key() string { return text.Clean(r.cells[len(r.cells)-1]) }

func (r *jsonRows) fill(sc *scanner) error {
	for k := range sc.row {
		sc.row[k] = sc.cell(k, r.cells[k])
	}
	return nil
}

func (r *jsonRows) close() { r.lines.Close() }
