// Package parquet reads tables of numbers and classes from Parquet files:
//
//	table, err := parquet.Open("flowers.parquet")
//	x, err := table.Numbers("sepal length", "sepal width")
//	y, err := table.Classes("species")
//	set, err := data.New(x, y)
//
// Columns are packed, so they are unpacked once, and kept in memory as float32. A column whose rows
// are lists of as many numbers each, as embeddings are, gives all of them.
package parquet

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/format"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// Table is a file, or a folder of files, whose columns have names. One inside of another is called
// outer.inner.
type Table struct {
	path  string
	local string // where it is on this host
	names []string
	rows  int
	parts []*Table // the files of a folder
}

var errNoRows = errors.New("has no rows")

// Open reads what a file says of itself. The .parquet files of a folder are one table.
func Open(path string) (*Table, error) {
	t := &Table{path: path}
	var err error
	if t.local, err = mirror.Local(path); err != nil {
		return nil, t.fail(err)
	}
	if info, err := os.Stat(t.local); err == nil && info.IsDir() {
		if err := t.openFolder(); err != nil {
			return nil, err
		}
		return t, nil
	}
	err = t.open(func(f *parquet.File) error {
		for _, c := range columnsOf(f) {
			t.names = append(t.names, c.name)
		}
		for _, g := range f.RowGroups() { // some writers leave their sum out
			t.rows += int(g.NumRows())
		}
		if t.rows < 1 {
			return errNoRows
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// Names are those of the columns.
func (t *Table) Names() []string { return slices.Clone(t.names) }

// Numbers are columns of numbers, side by side; all, if none is named. Dates are days since 1970,
// times are seconds: since 1970, or of their day. Durations are the stored integers.
func (t *Table) Numbers(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, false)
}

// NumbersOrNaN are columns of numbers, with NaN where one is missing. Give them to data.Fill.
func (t *Table) NumbersOrNaN(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, true)
}

func (t *Table) numbers(names []string, gaps bool) (n *data.Numbers, err error) {
	if len(names) == 0 {
		names = t.names
	}
	if t.parts != nil {
		return t.joined(names, gaps)
	}
	err = t.open(func(f *parquet.File) error {
		columns, err := t.find(f, names)
		if err != nil {
			return err
		}
		// Lists come first: they tell how many numbers a row has.
		n = &data.Numbers{}
		lists := make([]lists, len(columns))
		for i, c := range columns {
			lists[i].width = 1
			if c.leaf.MaxRepetitionLevel() > 0 {
				if err := lists[i].read(t, f, c, gaps); err != nil {
					return err
				}
			}
			n.Each += lists[i].width
		}
		if n.Each == len(names) {
			n.Names = slices.Clone(names)
		}
		if len(columns) == 1 && lists[0].values != nil {
			n.Values = lists[0].values
			return nil
		}
		first := 0
		for i, c := range columns {
			at := first
			put := func(values ...float32) {
				if at-first >= len(n.Values) { // grows with what is there, whatever the file says
					n.Values = append(n.Values, make([]float32, n.Each)...)
				}
				copy(n.Values[at:], values)
				at += n.Each
			}
			if l := lists[i]; l.values != nil {
				for row := range slices.Chunk(l.values, l.width) {
					put(row...)
				}
			} else if err := t.each(f, c, func(_ int, v parquet.Value) error {
				x, err := c.number(v, gaps)
				put(x)
				return err
			}); err != nil {
				return err
			}
			first += lists[i].width
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// Classes are the values of a column, as texts, numbered by their place in names or, without any,
// in the order of all that occur. Name the training set's classes to read those of a test set. A
// missing value is a class only if "" is among the names.
func (t *Table) Classes(column string, names ...string) (*data.Classes, error) {
	texts, err := t.texts(column, names)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = data.ClassNames(texts)
	}
	c, bad, err := data.NewClasses(texts, names)
	if err != nil {
		return nil, t.fail(fmt.Errorf("row %d, column %q: %w", bad, column, err))
	}
	return c, nil
}

// texts are the values of a column that holds classes.
func (t *Table) texts(column string, names []string) (texts []string, err error) {
	for _, part := range t.parts {
		more, err := part.texts(column, names)
		if err != nil {
			return nil, err
		}
		texts = append(texts, more...)
	}
	if t.parts != nil {
		return texts, nil
	}
	err = t.open(func(f *parquet.File) error {
		found, err := t.find(f, []string{column})
		if err != nil {
			return err
		}
		if found[0].leaf.MaxRepetitionLevel() > 0 {
			return fmt.Errorf("column %q has lists: want one value a row", column)
		}
		return t.each(f, found[0], func(_ int, v parquet.Value) (err error) {
			value := ""
			if !v.IsNull() {
				if value, err = found[0].text(v); err != nil {
					return err
				}
			}
			if text.NoClass(value) && !slices.Contains(names, value) {
				return errors.New("is missing: fill it in, remove the row, or name \"\" among the classes")
			}
			texts = append(texts, value)
			return nil
		})
	})
	return texts, err
}

// lists are the numbers of a column whose rows have several each.
type lists struct {
	width  int
	values []float32
}

// listError names the row itself, which ends where the next one begins.
type listError struct{ error }

// read reads them. A row without a list has as many missing numbers as the others have.
func (l *lists) read(t *Table, f *parquet.File, c column, gaps bool) error {
	l.width = 0
	early, length, rows := 0, 0, 0 // rows before the first list, and what the last one has
	end := func() error {
		none := length == 0
		switch {
		case rows == 0:
			return nil
		case none && gaps && l.width == 0:
			early++
			return nil
		case none && gaps:
			length = l.width
			l.values = append(l.values, nans(l.width)...)
		case l.width == 0:
			l.width = length
			l.values = append(nans(early*length), l.values...)
		}
		if none && !gaps || length != l.width {
			return listError{fmt.Errorf("row %d, column %q has lists: want one value a row, or as many in each, not %d and %d", rows-1, c.name, l.width, length)}
		}
		return nil
	}
	if err := t.each(f, c, func(row int, v parquet.Value) error {
		if v.RepetitionLevel() == 0 {
			if err := end(); err != nil {
				return err
			}
			length, rows = 0, row+1
		}
		if v.IsNull() && v.DefinitionLevel() < c.element {
			return nil
		}
		x, err := c.number(v, gaps)
		l.values = append(l.values, x)
		length++
		return err
	}); err != nil {
		return err
	}
	if err := end(); err != nil {
		return err
	}
	if l.width == 0 {
		return fmt.Errorf("column %q has empty lists only: leave it out", c.name)
	}
	return nil
}

func nans(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(math.NaN())
	}
	return x
}

// find is the columns of some names.
func (t *Table) find(f *parquet.File, names []string) (found []column, err error) {
	all := columnsOf(f)
	for _, name := range names {
		k := slices.IndexFunc(all, func(c column) bool { return c.path == name })
		if k < 0 {
			k = text.Find(t.names, name)
		}
		if k < 0 || k >= len(all) {
			return nil, fmt.Errorf("has no column %q, only %q", name, t.names)
		}
		found = append(found, all[k])
	}
	return found, nil
}

// empties is a codec that takes no bytes for nothing, as Spark writes a page without values.
type empties struct{ compress.Codec }

// Decode unpacks a page.
func (e empties) Decode(to, from []byte) ([]byte, error) {
	if len(from) == 0 {
		return to[:0], nil
	}
	return e.Codec.Decode(to, from)
}

// open opens the file for read.
func (t *Table) open(read func(*parquet.File) error) error {
	file, f, err := openFile(t.local)
	if err == nil {
		defer file.Close()
		err = guarded(func() error { return read(f) })
	}
	if err != nil {
		return t.fail(err)
	}
	return nil
}

// guarded calls do. A damaged file may make the format's reader panic.
func guarded(do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("is damaged: %v", p)
		}
	}()
	return do()
}

// openFile reads what a file says of itself. The caller closes it.
func openFile(path string) (file *os.File, f *parquet.File, err error) {
	if file, err = os.Open(path); err != nil {
		var p *os.PathError
		if errors.As(err, &p) {
			err = p.Err
		}
		return nil, nil, err
	}
	if err := guarded(func() error {
		info, err := file.Stat()
		if err != nil {
			return err
		}
		var codecs []compress.Codec
		for _, c := range []format.CompressionCodec{format.Snappy, format.Gzip, format.Brotli, format.Zstd, format.Lz4, format.Lz4Raw} {
			codecs = append(codecs, empties{parquet.LookupCompressionCodec(c)})
		}
		f, err = parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.FileCompressionCodecs(codecs...))
		if err != nil {
			return fmt.Errorf("is no Parquet file, or damaged: %w", err)
		}
		return nil
	}); err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, f, nil
}

func (t *Table) fail(err error) error { return fmt.Errorf("data file %s: %w", t.path, err) }
