package neighbours

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/worker"
)

// layout records which columns of a table form the vector and which holds the row IDs.
type layout struct {
	columns []table.Column // the columns that form the vector
	id      *table.Column  // the ID column; nil if there is none
	idAt    int            // index of the ID column, or the number of columns if it is not a feature
}

// mostBytes is the maximum size of an ONNX file, minus some space for the nodes.
const mostBytes = 1<<31 - 1<<16

// newLayout returns the layout of t, or an error if its schema or size is unsuitable.
func newLayout(t *table.Table, o Options) (*layout, error) {
	all := t.Columns()
	l := &layout{columns: all, idAt: len(all)}
	if o.ID != "" {
		if at := slices.IndexFunc(all, func(c table.Column) bool { return c.Name == o.ID }); at >= 0 {
			l.columns, l.id, l.idAt = slices.Concat(all[:at], all[at+1:]), &all[at], at
		} else if target, ok := t.Target(); ok && target.Name == o.ID {
			l.id = &target
		} else {
			return nil, fmt.Errorf("the table has no column %q to take ids from: name an existing column, and read strings as categories", o.ID)
		}
	}
	if len(l.columns) == 0 {
		return nil, errors.New("the table has no column but the ids: add numeric columns for the vectors")
	}
	for _, c := range l.columns {
		if c.Categories != nil {
			return nil, fmt.Errorf("column %q has categories, but vectors must be numeric: ignore the column, or take ids from it", c.Name)
		}
	}
	if bytes := l.bytes(t.Rows(), o.Links); bytes > mostBytes {
		return nil, fmt.Errorf("%d rows of %d numbers make a model of %.1f GiB, and ONNX holds 2 GiB: use fewer rows, or reduce them by PCA",
			t.Rows(), len(l.columns), float64(bytes)/(1<<30))
	}
	return l, nil
}

// bytes estimates the size of the saved index for the given numbers of rows and of graph links per row. For row IDs
// that are strings, it assumes that all IDs are equally frequent.
func (l *layout) bytes(rows, links int) int64 {
	row := int64(4 * (len(l.columns) + 1))
	if l.id != nil {
		row += 8
		var text int64
		for _, c := range l.id.Categories {
			text += int64(len(c))
		}
		row += text / int64(max(len(l.id.Categories), 1))
	}
	return int64(rows)*row + hnsw.Size(rows, links)
}

// gather all-gathers the vectors of all rows, in row-major order, and each row's value in the ID column. It is
// collective.
func (l *layout) gather(s *worker.Session, t *table.Table) (numbers, ids []float32, err error) {
	blocks, err := t.Share(s)
	if err != nil {
		return nil, nil, err
	}
	width, rows := len(l.columns), make([]int64, s.Size())
	numbers, ids = make([]float32, t.Rows()*width), make([]float32, t.Rows())
	cells := make([]float32, len(t.Columns()))
	for _, b := range blocks {
		rows[s.Rank()] += int64(b.Rows)
		for i := range b.Rows {
			row, to := cellsOf(b, i, cells), numbers[(b.First+i)*width:][:width]
			copy(to, row[:l.idAt])
			if l.idAt < len(row) {
				copy(to[l.idAt:], row[l.idAt+1:])
				ids[b.First+i] = row[l.idAt]
			} else if l.id != nil {
				ids[b.First+i] = b.Target[i]
			}
		}
	}
	if err := s.AllSum(kernels.Of(rows)); err != nil {
		return nil, nil, err
	}
	s.Waiting(true)
	defer s.Waiting(false)
	if err := allGather(s, numbers, rows, width); err != nil {
		return nil, nil, err
	}
	return numbers, ids, allGather(s, ids, rows, 1)
}

// cellsOf returns row i of b in dense form. A sparse row is expanded into the buffer room, which has one element
// per column.
func cellsOf(b table.Block, i int, room []float32) []float32 {
	if b.Starts == nil {
		return b.Dense[i*len(room):][:len(room)]
	}
	clear(room)
	for k := b.Starts[i]; k < b.Starts[i+1]; k++ {
		room[b.Index[k]] = b.Values[k]
	}
	return room
}

// allGather fills in x, a row-major matrix with width columns, on all ranks. Rank r contributes rows[r] rows, in
// rank order, and must already have stored them at their position in x.
func allGather(s *worker.Session, x []float32, rows []int64, width int) error {
	counts, from := make([]int, len(rows)), 0
	for rank, n := range rows {
		counts[rank] = int(n) * width
		if rank < s.Rank() {
			from += counts[rank]
		}
	}
	return s.Comm().AllGatherV(kernels.Of(x), counts, kernels.Of(x[from:][:counts[s.Rank()]]))
}

// prepare preprocesses the vectors for their metric. It returns an error for the first row whose distances are
// undefined.
func (l *layout) prepare(v *hnsw.Vectors) error {
	for row := range v.Rows() {
		err := v.Metric.Prepare(v.Row(row))
		if err == nil {
			continue
		}
		if at := slices.IndexFunc(v.Row(row), func(x float32) bool { return x != x }); at >= 0 {
			return fmt.Errorf("row %d has no value in column %q: fill it in, remove the row, or ignore the column", row+1, l.columns[at].Name)
		}
		return fmt.Errorf("row %d: %w: scale the columns", row+1, err)
	}
	return nil
}

// name sets the row IDs of the index x, which searches return. cells holds each row's value in the table's ID
// column. name does nothing if there is no ID column.
func (l *layout) name(x *nearest.Index, cells []float32) error {
	if l.id == nil {
		return nil
	}
	for row, v := range cells {
		switch f := float64(v); {
		case v != v:
			return fmt.Errorf("row %d has no id in column %q: fill it in, or remove the row", row+1, l.id.Name)
		case l.id.Categories != nil:
			x.Names = append(x.Names, l.id.Categories[int(v)])
		case f != math.Trunc(f) || math.Abs(f) >= 1<<24: // a cell may have lost digits
			return fmt.Errorf("row %d, column %q: ids that are read as numbers must be whole and below %d: read the column as categories", row+1, l.id.Name, 1<<24)
		default:
			x.Numbers = append(x.Numbers, int64(v))
		}
	}
	return nil
}

// sample copies rows spread across all vectors, for the bundle's drift baseline.
func sample(v *hnsw.Vectors) (numbers []float32) {
	n := min(v.Rows(), 1000, max(1<<18/v.Width, 1))
	for i := range n {
		numbers = append(numbers, v.Row(baseline.Pick(i, n, v.Rows()))...)
	}
	return numbers
}
