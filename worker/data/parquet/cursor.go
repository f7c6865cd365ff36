package parquet

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/parquet-go/parquet-go"
)

// Holds identifies the kind of values in a Parquet column, such as numbers, dates or text.
type Holds uint8

// The kinds of values. When read as numbers, dates are days since 1970 and times are seconds since 1970.
const (
	HoldsNumbers Holds = iota
	HoldsBooleans
	HoldsDates
	HoldsTimes
	HoldsTexts
	HoldsDurations // reported only by Cursor.Declared; in seconds when read as numbers
)

// A Leaf describes a leaf column of a Parquet schema.
type Leaf struct {
	Name  string
	Holds Holds
	List  int // length of the column's first list; 0 if it is not a list column
}

// A Cursor streams selected columns of a Parquet file, a few rows at a time. It keeps one page of each column in
// memory. Its errors do not include the file name.
type Cursor struct {
	Leaves []Leaf
	Rows   int

	file     *os.File
	footer   *parquet.File
	groups   []parquet.RowGroup
	columns  []column
	declared []column // the columns with their Arrow types; set by Declared
	streams  []*stream
	row      int // index of the next row
}

// OpenCursor opens a local Parquet file.
func OpenCursor(path string) (*Cursor, error) {
	file, f, err := openFile(path)
	if err != nil {
		return nil, err
	}
	c := &Cursor{file: file, footer: f}
	if err := recovered(func() error {
		c.groups, c.columns = f.RowGroups(), columnsOf(f)
		for _, g := range c.groups {
			c.Rows += int(g.NumRows())
			if g.NumRows() < 0 || c.Rows < 0 {
				return errors.New("is damaged: its row count is negative")
			}
		}
		for _, column := range c.columns {
			list, err := column.firstList(c.groups)
			if err != nil {
				return err
			}
			c.Leaves = append(c.Leaves, Leaf{column.name, column.holds(), list})
		}
		return nil
	}); err != nil {
		file.Close()
		return nil, err
	}
	return c, nil
}

// Metadata returns the value of a key in the file's key-value metadata, or "" if it has none.
func (c *Cursor) Metadata(key string) string {
	value, _ := c.footer.Lookup(key)
	return value
}

func (c column) holds() Holds {
	switch kind := c.leaf.Type().Kind(); {
	case c.kind == duration:
		return HoldsDurations
	case c.kind == date:
		return HoldsDates
	case c.kind == instant:
		return HoldsTimes
	case kind == parquet.Boolean:
		return HoldsBooleans
	case (kind == parquet.ByteArray || kind == parquet.FixedLenByteArray) && c.kind != decimal && c.kind != half:
		return HoldsTexts
	}
	return HoldsNumbers
}

// TimeOfDay reports whether a leaf has Parquet's type TIME. As numbers, its values are seconds since midnight.
func (c *Cursor) TimeOfDay(leaf int) bool { return c.columns[leaf].kind == clock }

// firstList returns the length of the first non-empty list, 1 if all lists are empty, or 0 if c is not a list
// column.
func (c column) firstList(groups []parquet.RowGroup) (length int, err error) {
	if c.leaf.MaxRepetitionLevel() == 0 {
		return 0, nil
	}
	for i := 0; i < len(groups) && length == 0 && err == nil; i++ {
		err = values(groups[i].ColumnChunks()[c.leaf.Index()], func(v parquet.Value) error {
			if v.RepetitionLevel() == 0 && length > 0 {
				return io.EOF
			}
			if v.DefinitionLevel() >= c.element {
				length++
			}
			return nil
		})
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return max(length, 1), err
}

// Select adds the column c.Leaves[leaf] to those that Read decodes. It is decoded as text if texts is set, and
// otherwise as numbers. Select returns the index to pass to Numbers or Texts. Call Seek after Select and before
// Read.
func (c *Cursor) Select(leaf int, texts bool) (int, error) {
	l := c.Leaves[leaf]
	if l.List > 0 && !texts && l.Holds == HoldsTexts {
		return 0, fmt.Errorf("column %q has lists of strings, which can't be read as numbers", l.Name)
	}
	c.streams = append(c.streams, &stream{column: c.columns[leaf], width: max(l.List, 1), texts: texts})
	return len(c.streams) - 1, nil
}

// Seek sets the row at which Read continues. It decompresses the row group up to that row.
func (c *Cursor) Seek(row int) error {
	groups := c.groups
	for c.row = 0; len(groups) > 0 && c.row+int(groups[0].NumRows()) <= row; groups = groups[1:] {
		c.row += int(groups[0].NumRows())
	}
	for _, s := range c.streams {
		s.close()
		*s = stream{column: s.column, width: s.width, texts: s.texts, groups: groups, row: c.row}
	}
	skipped := max(min(row, c.Rows)-c.row, 0)
	c.row += skipped
	return c.each(func(s *stream) error { return s.skip(skipped) })
}

// Read decodes the next rows and returns their count, which is less than requested at the end of the file.
func (c *Cursor) Read(rows int) (int, error) {
	rows = min(rows, c.Rows-c.row)
	c.row += rows
	return rows, c.each(func(s *stream) error { return s.advance(rows) })
}

// each calls do for each selected column, and returns the first error.
func (c *Cursor) each(do func(*stream) error) error {
	return recovered(func() error {
		for _, s := range c.streams {
			if err := do(s); err != nil {
				return fmt.Errorf("column %q: %w", s.name, err)
			}
		}
		return nil
	})
}

// Numbers returns a selected column's values for the rows of the last Read. Lists are concatenated, and nulls are
// NaN. The slice is valid until the next Read.
func (c *Cursor) Numbers(selected int) []float32 {
	s := c.streams[selected]
	return s.numbers[s.from*s.width : s.to*s.width]
}

// Texts returns a selected column's values for the rows of the last Read. Lists are concatenated, and nulls are "".
// The slice is valid until the next Read.
func (c *Cursor) Texts(selected int) []string {
	s := c.streams[selected]
	return s.words[s.from*s.width : s.to*s.width]
}

// Close closes the file.
func (c *Cursor) Close() error {
	for _, s := range c.streams {
		s.close()
	}
	return c.file.Close()
}
