package rowinput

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

// Rows accumulates parsed table rows, cell by cell, as input for a model. For a sparse model, only the
// cells that are set use memory.
type Rows struct {
	// Fill holds the replacements for missing numbers: one for all columns, or one per column. It may be nil.
	Fill []float32
	// Commas indicates that the input uses decimal commas, so 1,234 is read as 1.234.
	Commas bool
	// Spellings holds, by column, the number and date formats of a file that differ from those of the training
	// data. [Rows.Settle] determines them.
	Spellings map[int]text.Spelling

	reader      *Reader
	survey      bool
	rows        int
	data        [][]byte   // elements of each numeric input
	texts       [][]string // elements of each string input
	shapes      [][]int    // shape of a row of each input; nil until the first row if its length is variable
	widths      []int      // number of elements in those shapes
	starts      []int      // start of each row in sparse
	sparse      []entry
	named       map[int]bool // columns that a JSON object had
	keys        []string     // of the last JSON object
	columns     []int        // the result of Match for them
	unseen      []*Unseen
	unknownKeys []unknownKey
	warning     string // see Warning

	requested, unnamed bool // the rows come from a request; some row had no column names
	unseenCells        []serving.Cell

	marks    map[int]text.Signs // signs seen in columns whose decimal mark is undecided
	evidence []text.Evidence    // per column, during a survey
	passed   []text.Signs       // signs of the plain numbers already recorded in evidence
}

type entry struct {
	column int
	value  float32
}

// Rows returns an empty set of rows.
func (r *Reader) Rows() *Rows {
	n := len(r.inputs)
	b := &Rows{reader: r, data: make([][]byte, n), texts: make([][]string, n), shapes: make([][]int, n), widths: make([]int, n)}
	for k, s := range r.inputs {
		if !variable(s) {
			b.shapes[k], b.widths[k] = s.Shape[1:], s.Row()
		}
	}
	return b
}

// Survey returns a Rows for a first pass over a file. It inspects cells without storing them, so that Unseen,
// Absent and Settle can report on the file.
func (r *Reader) Survey() *Rows { return &Rows{reader: r, survey: true} }

// Len returns the number of rows.
func (b *Rows) Len() int { return b.rows }

var missing = float32(math.NaN())

// Next starts a new row. The caller must set every cell of the row, unless the model is sparse.
func (b *Rows) Next() {
	b.rows++
	switch {
	case b.survey:
	case b.reader.about.Table.Sparse:
		b.starts = append(b.starts, len(b.sparse))
	default:
		for k, s := range b.reader.inputs {
			if !variable(s) {
				b.extend(k)
			}
		}
	}
}

// extend appends a row of zeros to input k.
func (b *Rows) extend(k int) {
	if t := b.reader.inputs[k].Type; t == serving.BYTES {
		b.texts[k] = append(b.texts[k], make([]string, b.widths[k])...)
	} else {
		b.data[k] = append(b.data[k], make([]byte, t.Bytes()*b.widths[k])...)
	}
}

// Wants reports whether a column index from Match refers to a column that the model uses.
func (b *Rows) Wants(column int) bool { return column >= 0 }

// Text parses field and sets it as a cell of the last row. It does not retain field.
func (b *Rows) Text(column int, field string) error {
	if !b.Wants(column) {
		return nil
	}
	if b.reader.plain {
		return b.setCell(column, text.Clean(field))
	}
	known := b.reader.categories[column]
	if known == nil {
		return b.setParsed(column, field)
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

// Number sets a cell of the last row to v. NaN is a missing value. In a categorical column, v is formatted as text
// and looked up as a category. A percentage column rejects any number other than 0, because its scale is ambiguous;
// pass the number with its unit to Literal instead.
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
		return fmt.Errorf("column %q: %v is not a finite number", b.reader.Name(column), v)
	case b.reader.plain:
		k, at := b.reader.locate(column)
		if b.fixed(k) && b.setFloat(k, at, float64(v), true) == nil {
			return nil
		}
		return b.setCell(column, formatFloat(float64(v))) // reports the error
	case v == v && b.reader.Categorical(column):
		return b.Text(column, strconv.FormatFloat(float64(v), 'f', -1, 32))
	}
	return b.set(column, v)
}

// ErrMissing is returned for a missing value if the model does not accept missing values.
var ErrMissing = errors.New("the value is missing, and the model takes no missing values: fill it in")

func (b *Rows) set(column int, v float32) error {
	if v != v && len(b.Fill) > 0 && !b.reader.Categorical(column) {
		v = b.Fill[column%len(b.Fill)]
	}
	if math.IsInf(float64(v), 0) { // callers reject infinity unless the model accepts it
		v = float32(math.Copysign(math.MaxFloat32, float64(v)))
	}
	switch {
	case v != v && b.reader.about.Table.Complete:
		return fmt.Errorf("column %q: %w", b.reader.Name(column), ErrMissing)
	case b.survey:
	case b.reader.about.Table.Sparse:
		b.sparse = append(b.sparse, entry{column, v})
	default:
		binary.LittleEndian.PutUint32(b.data[0][len(b.data[0])-4*(b.widths[0]-column):], math.Float32bits(v))
	}
	return nil
}

// Bytes returns the size of the model's input for the given number of rows.
func (r *Reader) Bytes(rows int) int64 { return 4 * int64(rows) * int64(r.Width()) }

// Input returns the model's input for rows [from, to). The result shares memory with b or with reuse, which must be
// nil or the result of an earlier call.
func (b *Rows) Input(from, to int, reuse []serving.Tensor) []serving.Tensor {
	if !b.reader.about.Table.Sparse {
		in := make([]serving.Tensor, len(b.data))
		for k, s := range b.reader.inputs {
			row := b.widths[k] * s.Type.Bytes()
			in[k] = serving.Tensor{Name: s.Name, Type: s.Type, Shape: append([]int{to - from}, b.shapes[k]...), Data: b.data[k][from*row : to*row]}
			for i := from * b.widths[k]; s.Type == serving.BYTES && i < to*b.widths[k]; i++ {
				in[k].Data = serving.AppendString(in[k].Data, b.texts[k][i])
			}
		}
		return in
	}
	row := 4 * b.reader.Width()
	t := serving.Tensor{Name: b.reader.input.Name, Type: serving.FP32, Shape: []int{to - from, b.reader.Width()}}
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

// entries returns the cells of a sparse row.
func (b *Rows) entries(row int) []entry {
	if row+1 < b.rows {
		return b.sparse[b.starts[row]:b.starts[row+1]]
	}
	return b.sparse[b.starts[row]:]
}

// Unseen describes a column's categories that were not seen in training. They are treated as missing values.
type Unseen struct {
	Column string   // empty for libsvm indexes that match no model column
	Values []string // the first few distinct values
	Row    int      // one-based row of the first occurrence
	Count  int      // number of cells

	at  int
	key bool // Values holds a JSON key that rows have instead of the column
}

// shown is the number of unseen values per column that messages list.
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

// Unseen returns the values that were not seen in training, grouped by column in order of first occurrence. They
// are followed by JSON keys that may be misspelled column names.
func (b *Rows) Unseen() []*Unseen { return slices.Concat(b.unseen, b.misspelled()) }

// Where returns a message with the row, column and value of the first unseen category.
func (u *Unseen) Where() string {
	if u.key {
		return u.whereKey()
	}
	if u.at < 0 {
		return fmt.Sprintf("row %d: training never saw the index %s", u.Row, u.Values[0])
	}
	return fmt.Sprintf("row %d, column %q: training never saw %.40q", u.Row, u.Column, u.Values[0])
}

// String returns a warning that lists the first unseen categories, where they occur and how they were handled.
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
