package table

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// parquetRows iterates over the rows of a Parquet file, one piece (a row range) at a time.
type parquetRows struct {
	cursor *parquet.Cursor
	cells  []parquetCell // one per field, followed by one for the group column

	first, end int // the rows that the cursor has read last
	row, to    int // the current row, and the end of the piece
}

// parquetCell holds one field's values for the batch of rows that was last read from a Parquet file, and identifies
// the column that they come from.
type parquetCell struct {
	selected      int
	offset, width int // position and list length, for an element of a list column
	numbers       []float32
	texts         []string
	column        []float32 // the parsed texts, or one element of each list
	isText        bool
	unitless      bool // the field holds percentages, but the file does not declare a unit
	constant      bool // a partition column, which has the same value in every row
}

func (f *file) openParquet(sc *schema, places []int, group int) (_ *parquetRows, err error) {
	r := &parquetRows{first: -1, end: -1}
	if r.cursor, err = parquet.OpenCursor(f.path); err != nil {
		return nil, err
	}
	if n := len(f.head.Leaves); n > 0 && f.head.Leaves[n-1].Leaf+1 != len(r.cursor.Leaves) {
		r.close()
		return nil, errChanged
	}
	if _, err := r.cursor.Declared(); err != nil {
		r.close()
		return nil, err
	}
	if sc.Group != "" {
		places = append(places[:len(places):len(places)], group)
	}
	lists := map[int]int{}
	for k, at := range places {
		if own := f.head.Own(); at >= own {
			r.cells = append(r.cells, parquetCell{texts: slices.Repeat(f.head.Constants[at-own:][:1], BlockRows), isText: true, constant: true})
			continue
		}
		leaf := f.head.Leaves[at].Leaf
		c := parquetCell{offset: f.head.Leaves[at].Offset, width: f.head.Leaves[at].Width, isText: k == len(sc.Fields) || sc.Fields[k].parses(f.kinds[at])}
		if c.isText && f.head.Leaves[at].List {
			r.close()
			return nil, fmt.Errorf("column %q has lists, which can only be read as numbers: leave it out with --ignore", r.cursor.Leaves[leaf].Name)
		}
		selected, known := lists[leaf]
		if !known || c.isText {
			choose := r.cursor.Select
			if k < len(sc.Fields) && !sc.Fields[k].Text { // categories are spelled as they are stored
				choose = r.cursor.SelectDeclared
			}
			if selected, err = choose(leaf, c.isText); err != nil {
				r.close()
				return nil, fmt.Errorf("%w: leave it out with --ignore", err)
			}
		}
		c.unitless = !c.isText && text.Percentage(sc.Fields[k].Spelling.Unit) && f.formats[f.names[at]].Unit == ""
		c.selected = selected
		if !c.isText {
			lists[leaf] = selected
		}
		r.cells = append(r.cells, c)
	}
	return r, nil
}

func (r *parquetRows) seek(p piece) error {
	from := int(p.From)
	r.row, r.to = from-1, int(p.To)
	if from >= r.first && from <= r.end {
		return nil
	}
	r.first, r.end = from, from
	return r.cursor.Seek(from)
}

func (r *parquetRows) next() (beyond bool, err error) {
	r.row++
	if r.row == r.end {
		n, err := r.cursor.Read(BlockRows)
		if err != nil {
			return false, fmt.Errorf("%w: repair the file, or leave the column out with --ignore", err)
		}
		r.first, r.end = r.end, r.end+n
		if n == 0 {
			return false, io.EOF
		}
		for i := range r.cells {
			switch c := &r.cells[i]; {
			case c.constant:
			case c.isText:
				c.texts = r.cursor.Texts(c.selected)
			default:
				c.numbers = r.cursor.Numbers(c.selected)[c.offset:]
			}
		}
	}
	return r.row >= r.to, nil
}

func (r *parquetRows) line() int { return r.row }

func (r *parquetRows) key() string { return r.cells[len(r.cells)-1].texts[r.row-r.first] }

func (r *parquetRows) fill(sc *scanner) error {
	i := r.row - r.first
	for k := range sc.row {
		c := &r.cells[k]
		if c.isText {
			sc.row[k] = sc.cell(k, c.texts[i])
			continue
		}
		sc.row[k] = c.numbers[i*c.width]
		if c.unitless {
			if err := sc.stored(k); err != nil {
				return err
			}
		}
	}
	return nil
}

// byColumn reports whether scanColumns can read the rows. It cannot if single rows are skipped, grouped or refused.
func (r *parquetRows) byColumn(sc *schema) bool {
	return !sc.Skip && sc.Group == "" && !slices.ContainsFunc(r.cells, func(c parquetCell) bool { return c.unitless })
}

// scanColumns is like scanner.scan, but fills each block a column at a time. Each batch of the cursor is one block.
func (r *parquetRows) scanColumns(sc *scanner, emit func(Block) error) error {
	columns := make([][]float32, len(r.cells))
	for r.row+1 < r.to {
		if _, err := r.next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		for k := range r.cells {
			columns[k] = r.column(sc, k)
		}
		sc.setColumns(columns, r.end-r.first, r.first)
		r.row = r.end - 1
		if err := emit(sc.block); err != nil {
			return err
		}
	}
	return nil
}

// column returns the values of field k for the rows that the cursor has read last.
func (r *parquetRows) column(sc *scanner, k int) []float32 {
	c, rows := &r.cells[k], r.end-r.first
	if !c.isText && c.width == 1 {
		return c.numbers
	}
	c.column = slices.Grow(c.column[:0], rows)[:rows]
	for i := range c.column {
		if c.isText {
			sc.at.Line = r.first + i
			c.column[i] = sc.cell(k, c.texts[i])
		} else {
			c.column[i] = c.numbers[i*c.width]
		}
	}
	return c.column
}

func (r *parquetRows) close() { r.cursor.Close() }
