package table

import (
	"errors"
	"io"
	"strings"

	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
)

// npyRows iterates over the rows of an NPY array, one piece (a row range) at a time. The array's first dimension
// indexes the rows.
type npyRows struct {
	array   *data.Array
	places  []int
	group   int
	values  []float32
	row, to int
}

func (f *file) openNPY(places []int, group int) (*npyRows, error) {
	a, err := npy.Open(f.path)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "data file "+f.path+": "))
	}
	r := &npyRows{array: a, places: places, group: group, values: make([]float32, a.Width())}
	if len(f.names) != a.Width() {
		r.close()
		return nil, errChanged
	}
	return r, nil
}

func (r *npyRows) seek(p piece) error {
	r.row, r.to = int(p.From)-1, int(p.To)
	return nil
}

func (r *npyRows) next() (beyond bool, err error) {
	r.row++
	if r.row >= r.array.Len() {
		return false, io.EOF
	}
	return r.row >= r.to, r.array.Read(r.row, r.values)
}

func (r *npyRows) line() int { return r.row }

func (r *npyRows) key() string { return spell(r.values[r.group]) }

func (r *npyRows) fill(sc *scanner) error {
	for k, at := range r.places {
		sc.row[k] = r.values[at]
		if !sc.tallies[k].numeric && sc.Fields[k].Text {
			sc.row[k] = sc.cell(k, spell(r.values[at]))
		} else if sc.Fields[k].Spelling.Unit != "" {
			if err := sc.stored(k); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *npyRows) close() {
	if r.array.File != nil {
		r.array.File.Close()
	}
}
