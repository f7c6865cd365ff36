package tabular

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// Rows collects rows, cell by cell. Those of a sparse model take memory only for the cells that are set.
type Rows struct {
	// Fill is what stands for a missing number: one for all columns, or one for each. It may be nil.
	Fill []float32
	// Commas says that the input has decimal commas, so that 1,234 has one too.
	Commas bool
	// Spellings replace training's for some columns, as Settle has decided for a file.
	Spellings map[int]text.Spelling

	reader *Reader
	survey bool
	rows   int
	dense  []byte
	starts []int // of the rows in sparse
	sparse []entry
	named  map[int]bool // columns that a JSON object had
	unseen []*Unseen
	strays []stray

	requested, unnamed bool // they are a request's; one of them had no column names
	unseenCells        []serving.Cell

	marks    map[int]text.Signs // of columns whose decimal mark is open
	evidence []text.Evidence    // of a survey's columns
	passed   []text.Signs       // of the plain numbers in that evidence
}

type entry struct {
	column int
	value  float32
}

// Rows begins an empty collection.
func (r *Reader) Rows() *Rows { return &Rows{reader: r} }

// Survey begins a collection that keeps no cells. It tells what is Unseen and Absent, and can Settle.
func (r *Reader) Survey() *Rows { return &Rows{reader: r, survey: true} }

// Len is the number of rows.
func (b *Rows) Len() int { return b.rows }

var missing = float32(math.NaN())

// Next begins a row. Each cell of it is to be set, unless the model is sparse.
func (b *Rows) Next() {
	b.rows++
	switch {
	case b.survey:
	case b.reader.about.Table.Sparse:
		b.starts = append(b.starts, len(b.sparse))
	default:
		b.dense = append(b.dense, make([]byte, 4*b.reader.Width())...)
	}
}

// Wants says whether the collection looks at a column.
func (b *Rows) Wants(column int) bool { return column >= 0 }

// Text sets a cell of the last row to what a field says. It keeps nothing of field.
func (b *Rows) Text(column int, field string) error {
	if !b.Wants(column) {
		return nil
	}
	known := b.reader.categories[column]
	if known == nil {
		return b.spelled(column, field)
	}
	at, unseen := known.Index(field)
	v := float32(at)
	if at < 0 {
		v = missing
	}
	if unseen {
		if b.reader.about.Table.Complete {
			return fmt.Errorf("column %q: training never saw %.40q, and the model takes no missing value in its place", b.reader.Name(column), field)
		}
		b.note(column, field)
	}
	return b.set(column, v)
}

// Number sets a cell of the last row to a number, which may be the name of a category. NaN is missing.
// A column of percentages refuses any other number than 0: give Literal the number with its unit.
func (b *Rows) Number(column int, v float32) error {
	if b.reader.percentages {
		if err := b.reader.formats[column].Stored(v); err != nil {
			return fmt.Errorf("column %q: %w", b.reader.Name(column), err)
		}
	}
	switch {
	case !b.Wants(column), b.survey && !b.reader.Categorical(column):
		return nil
	case math.IsInf(float64(v), 0) && !b.reader.about.Table.Infinite:
		return fmt.Errorf("column %q: %v is no finite number", b.reader.Name(column), v)
	case v == v && b.reader.Categorical(column):
		return b.Text(column, strconv.FormatFloat(float64(v), 'f', -1, 32))
	}
	return b.set(column, v)
}

// ErrMissing is a missing value for a model that takes none.
var ErrMissing = errors.New("the value is missing, and the model takes no missing values: fill it in")

func (b *Rows) set(column int, v float32) error {
	if v != v && len(b.Fill) > 0 && !b.reader.Categorical(column) {
		v = b.Fill[column%len(b.Fill)]
	}
	if math.IsInf(float64(v), 0) { // callers refuse it unless the model takes it
		v = float32(math.Copysign(math.MaxFloat32, float64(v)))
	}
	switch {
	case v != v && b.reader.about.Table.Complete:
		return fmt.Errorf("column %q: %w", b.reader.Name(column), ErrMissing)
	case b.survey:
	case b.reader.about.Table.Sparse:
		b.sparse = append(b.sparse, entry{column, v})
	default:
		binary.LittleEndian.PutUint32(b.dense[len(b.dense)-4*(b.reader.Width()-column):], math.Float32bits(v))
	}
	return nil
}

// Bytes is the size of the model's input for so many rows.
func (r *Reader) Bytes(rows int) int64 { return 4 * int64(rows) * int64(r.Width()) }

// Input is the model's input for the rows from one to before another. It lies in b's memory, or in
// that of reuse, which is nil or what an earlier call returned.
func (b *Rows) Input(from, to int, reuse []serving.Tensor) []serving.Tensor {
	row := 4 * b.reader.Width()
	t := serving.Tensor{Name: b.reader.input.Name, Type: serving.FP32, Shape: []int{to - from, b.reader.Width()}}
	if !b.reader.about.Table.Sparse {
		t.Data = b.dense[from*row : to*row]
		return []serving.Tensor{t}
	}
	if reuse != nil {
		t.Data = reuse[0].Data[:0]
	}
	t.Data = slices.Grow(t.Data, (to-from)*row)[:(to-from)*row]
	clear(t.Data)
	for i := from; i < to; i++ {
		for _, e := range b.entries(i) {
			binary.LittleEndian.PutUint32(t.Data[(i-from)*row+4*e.column:], math.Float32bits(e.value))
		}
	}
	return []serving.Tensor{t}
}

// entries are those of a sparse row.
func (b *Rows) entries(row int) []entry {
	if row+1 < b.rows {
		return b.sparse[b.starts[row]:b.starts[row+1]]
	}
	return b.sparse[b.starts[row]:]
}

// Unseen tells of a column's categories that training never saw. They count as missing.
type Unseen struct {
	Column string   // empty for the indices of a libsvm file that the model has no columns for
	Values []string // the first few
	Row    int      // of the first, from 1
	Count  int      // of cells

	at  int
	key bool // Values is a JSON key that rows have in place of the column
}

// shown is how many unseen values of a column are named.
const shown = 3

func (b *Rows) note(column int, value string) {
	b.remember(column, value)
	k := slices.IndexFunc(b.unseen, func(u *Unseen) bool { return u.at == column })
	if k < 0 {
		k, b.unseen = len(b.unseen), append(b.unseen, &Unseen{Row: b.rows, at: column})
		if column >= 0 {
			b.unseen[k].Column = b.reader.Name(column)
		}
	}
	u := b.unseen[k]
	u.Count++
	if len(u.Values) <= shown && !slices.Contains(u.Values, value) {
		u.Values = append(u.Values, strings.Clone(value))
	}
}

// Unseen is what the rows had that training never saw, by column, in the order in which it came. JSON
// keys that may be misspelt columns follow.
func (b *Rows) Unseen() []*Unseen { return slices.Concat(b.unseen, b.misspelt()) }

// Where names the first of them.
func (u *Unseen) Where() string {
	if u.key {
		return u.whereKey()
	}
	if u.at < 0 {
		return fmt.Sprintf("row %d: training never saw the index %s", u.Row, u.Values[0])
	}
	return fmt.Sprintf("row %d, column %q: training never saw %.40q", u.Row, u.Column, u.Values[0])
}

// String says where they are, and what becomes of them.
func (u *Unseen) String() string {
	line := u.Where()
	for _, v := range u.Values[1:min(len(u.Values), shown)] {
		line += fmt.Sprintf(", nor %.40q", v)
	}
	if len(u.Values) > shown {
		line += ", nor others"
	}
	switch {
	case u.at < 0:
		return fmt.Sprintf("%s: left out, %d in all", line, u.Count)
	case u.Count == 1:
		return line + ": taken as missing, in 1 row"
	}
	return fmt.Sprintf("%s: taken as missing, in %d rows", line, u.Count)
}
