package table

import (
	"fmt"
	"io"
	"strconv"

	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// written is the Kind of a column that a typed file declares to be text. It has categories, whatever they spell.
const written Kind = "text"

var kindOf = map[parquet.Holds]Kind{parquet.HoldsBooleans: Boolean, parquet.HoldsDates: Date, parquet.HoldsTimes: Time, parquet.HoldsTexts: written}

// mostFileRows is more than any file has that isn't damaged.
const mostFileRows = 1 << 40

func (f *file) describeParquet() error {
	c, err := parquet.OpenCursor(f.path)
	if err != nil {
		return err
	}
	if f.rows = c.Rows; int64(f.rows) > mostFileRows {
		c.Close()
		return fmt.Errorf("is damaged: it counts %d rows", f.rows)
	}
	for _, leaf := range c.Leaves {
		for i := range max(leaf.List, 1) {
			name := leaf.Name
			if leaf.List > 0 {
				name += "[" + strconv.Itoa(i) + "]"
			}
			f.names, f.kinds = append(f.names, name), append(f.kinds, kindOf[leaf.Holds])
		}
	}
	return c.Close()
}

// parquetRows reads pieces of a Parquet file.
type parquetRows struct {
	cursor *parquet.Cursor
	cells  []parquetCell // of each field, and then of the group

	first, end int // the rows that the cursor has read last
	row, to    int // the row at hand, and the end of the piece
}

// parquetCell says where a field's values are.
type parquetCell struct {
	selected      int
	offset, width int // in a list
	numbers       []float32
	texts         []string
	isText        bool
}

func (f *file) openParquet(sc *schema, places []int, group int) (_ *parquetRows, err error) {
	r := &parquetRows{first: -1, end: -1}
	if r.cursor, err = parquet.OpenCursor(f.path); err != nil {
		return nil, err
	}
	var leaves, offsets []int // of each name
	for i, leaf := range r.cursor.Leaves {
		for offset := range max(leaf.List, 1) {
			leaves, offsets = append(leaves, i), append(offsets, offset)
		}
	}
	if len(leaves) != len(f.names) {
		r.close()
		return nil, errChanged
	}
	if sc.Group != "" {
		places = append(places[:len(places):len(places)], group)
	}
	lists := map[int]int{}
	for k, at := range places {
		leaf := leaves[at]
		c := parquetCell{offset: offsets[at], width: max(r.cursor.Leaves[leaf].List, 1), isText: k == len(sc.Fields) || sc.Fields[k].Text || f.kinds[at] == written}
		selected, known := lists[leaf]
		if !known || c.isText {
			if selected, err = r.cursor.Select(leaf, c.isText); err != nil {
				r.close()
				return nil, fmt.Errorf("%w: leave it out by --ignore", err)
			}
		}
		if c.selected = selected; !c.isText {
			lists[leaf] = selected
		}
		r.cells = append(r.cells, c)
	}
	return r, nil
}

func (r *parquetRows) seek(p piece) error {
	from := int(p.From)
	if r.row, r.to = from-1, int(p.To); from >= r.first && from <= r.end {
		return nil
	}
	r.first, r.end = from, from
	return r.cursor.Seek(from)
}

func (r *parquetRows) next() (beyond bool, err error) {
	if r.row++; r.row == r.end {
		n, err := r.cursor.Read(BlockRows)
		if err != nil {
			return false, fmt.Errorf("%w: mend the file, or leave the column out by --ignore", err)
		}
		if r.first, r.end = r.end, r.end+n; n == 0 {
			return false, io.EOF
		}
		for i := range r.cells {
			if c := &r.cells[i]; c.isText {
				c.texts = r.cursor.Texts(c.selected)
			} else {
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
		if c := &r.cells[k]; c.isText {
			sc.row[k] = sc.cell(k, c.texts[i])
		} else {
			sc.row[k] = c.numbers[i*c.width]
		}
	}
	return nil
}

func (r *parquetRows) close() { r.cursor.Close() }
