package parquet

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/parquet-go/parquet-go"
)

// Holds is what the values of a column are.
type Holds uint8

// What columns hold. As numbers, dates are days since 1970, and times are seconds since then.
const (
	HoldsNumbers Holds = iota
	HoldsBooleans
	HoldsDates
	HoldsTimes
	HoldsTexts
	HoldsDurations // only by Cursor.Declared; as numbers, they are seconds
)

// Leaf describes a column that holds values.
type Leaf struct {
	Name  string
	Holds Holds
	List  int // how many values its first list has; 0 where a row has one value
}

// Cursor reads some columns of a file, a few rows at a time. It keeps a page of each in memory.
// Its errors leave it to the caller to name the file.
type Cursor struct {
	Leaves []Leaf
	Rows   int

	file     *os.File
	footer   *parquet.File
	groups   []parquet.RowGroup
	columns  []column
	declared []column // the columns as Arrow's schema has them, once Declared was called
	streams  []*stream
	row      int // the next one
}

// OpenCursor opens a file of this host.
func OpenCursor(path string) (*Cursor, error) {
	file, f, err := openFile(path)
	if err != nil {
		return nil, err
	}
	c := &Cursor{file: file, footer: f}
	if err := guarded(func() error {
		c.groups, c.columns = f.RowGroups(), columnsOf(f)
		for _, g := range c.groups {
			c.Rows += int(g.NumRows())
			if g.NumRows() < 0 || c.Rows < 0 {
				return errors.New("is damaged: it counts fewer rows than none")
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

// firstList is the length of the first list that has any values, or else 1; 0 for a column without lists.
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

// Select has a leaf read, as texts or as numbers. It returns the number by which Numbers or Texts has it.
// Seek must follow.
func (c *Cursor) Select(leaf int, texts bool) (int, error) {
	l := c.Leaves[leaf]
	if l.List > 0 && (texts || l.Holds == HoldsTexts) {
		return 0, fmt.Errorf("column %q has lists, which can only be read as numbers", l.Name)
	}
	c.streams = append(c.streams, &stream{column: c.columns[leaf], width: max(l.List, 1), texts: texts})
	return len(c.streams) - 1, nil
}

// Seek has Read go on at a row. That takes as long as reading the row group up to there.
func (c *Cursor) Seek(row int) error {
	groups := c.groups
	for c.row = 0; len(groups) > 0 && c.row+int(groups[0].NumRows()) <= row; groups = groups[1:] {
		c.row += int(groups[0].NumRows())
	}
	for _, s := range c.streams {
		s.close()
		*s = stream{column: s.column, width: s.width, texts: s.texts, groups: groups, row: c.row}
	}
	for c.row < min(row, c.Rows) {
		if _, err := c.Read(min(row-c.row, 4096)); err != nil {
			return err
		}
	}
	return nil
}

// Read reads the next rows, and returns how many: fewer than asked for at the end of the file.
func (c *Cursor) Read(rows int) (int, error) {
	rows = min(rows, c.Rows-c.row)
	c.row += rows
	return rows, guarded(func() error {
		for _, s := range c.streams {
			if err := s.advance(rows); err != nil {
				return fmt.Errorf("column %q: %w", s.name, err)
			}
		}
		return nil
	})
}

// Numbers are those of the rows that were read last, list after list, with NaN for none. They are valid
// until the next Read.
func (c *Cursor) Numbers(selected int) []float32 {
	s := c.streams[selected]
	return s.numbers[s.from*s.width : s.to*s.width]
}

// Texts are those of the rows that were read last, with "" for none. They are valid until the next Read.
func (c *Cursor) Texts(selected int) []string {
	s := c.streams[selected]
	return s.words[s.from:s.to]
}

// Close closes the file.
func (c *Cursor) Close() error {
	for _, s := range c.streams {
		s.close()
	}
	return c.file.Close()
}
