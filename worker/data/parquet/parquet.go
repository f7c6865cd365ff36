// Package parquet reads numeric and class columns from Parquet files:
//
//	table, err := parquet.Open("flowers.parquet")
//	x, err := table.Numbers("sepal length", "sepal width")
//	y, err := table.Classes("species")
//	set, err := data.New(x, y)
//
// Parquet columns are compressed, so they are decoded once and kept in memory as float32. A column of equal-length
// lists, such as embeddings, contributes all elements of each list.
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

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// A Table is a Parquet file, or a directory of Parquet files, with named columns. A nested column is named
// outer.inner.
type Table struct {
	path  string
	local string // path on this host
	names []string
	rows  int
	parts []*Table // the files, if the table is a directory
}

var errNoRows = errors.New("has no rows")

// Open reads the metadata of a Parquet file. If path is a directory, its .parquet files form one table.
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
		for _, g := range f.RowGroups() { // some writers omit the total row count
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

// Names returns the column names.
func (t *Table) Names() []string { return slices.Clone(t.names) }

// Numbers reads the named numeric columns into one data column. With no arguments, it reads all columns. Dates are
// converted to days since 1970, timestamps to seconds since 1970, and times of day to seconds since midnight.
// Durations are the stored integers.
func (t *Table) Numbers(columns ...string) (*data.Numbers, error) {
	return t.numbers(columns, false)
}

// NumbersOrNaN is like Numbers, but returns NaN for missing values. Use data.Fill to replace them.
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
		// List columns are read first, because they determine the width of a row.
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
				if at-first >= len(n.Values) { // grow with the actual data, without trusting the file's row count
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

// Classes reads a column of labels as text and converts each to its index in names. If names is empty, the classes
// are the column's distinct labels, sorted as by data.ClassNames. To read a test set, pass the class names of the
// training set. A missing value is a valid class only if names contains "".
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

// texts returns the labels in a class column.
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
			return fmt.Errorf("column %q has lists: want one value per row", column)
		}
		return t.each(f, found[0], func(_ int, v parquet.Value) (err error) {
			value := ""
			if !v.IsNull() {
				if value, err = found[0].text(v); err != nil {
					return err
				}
			}
			if text.NoClass(value) && !slices.Contains(names, value) {
				return errors.New("is missing: fill it in, remove the row, or add \"\" to the class list")
			}
			texts = append(texts, value)
			return nil
		})
	})
	return texts, err
}

// lists holds the values of a list column.
type lists struct {
	width  int
	values []float32
}

// listError reports a row whose list has the wrong length. It already names that row, because the length is known
// only when the next row begins, and the caller would add the wrong row number.
type listError struct{ error }

// read reads a column in which each row holds a list of the same length. If gaps is set, a row without a list is
// filled with that many NaNs.
func (l *lists) read(t *Table, f *parquet.File, c column, gaps bool) error {
	l.width = 0
	early, length, rows := 0, 0, 0 // rows before the first list, length of the current list, and rows seen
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
			return listError{fmt.Errorf("row %d, column %q has lists: want one value per row, or lists of equal length, not %d and %d",
				rows-1, c.name, l.width, length)}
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
		return fmt.Errorf("column %q has only empty lists: omit it", c.name)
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

// find returns the named columns.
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

// emptyTolerantCodec is a codec that accepts empty input, which Spark writes for a page without values.
type emptyTolerantCodec struct{ compress.Codec }

// Decode decompresses a page.
func (e emptyTolerantCodec) Decode(to, from []byte) ([]byte, error) {
	if len(from) == 0 {
		return to[:0], nil
	}
	return e.Codec.Decode(to, from)
}

// open opens the file and passes it to read.
func (t *Table) open(read func(*parquet.File) error) error {
	file, f, err := openFile(t.local)
	if err == nil {
		defer file.Close()
		err = recovered(func() error { return read(f) })
	}
	if err != nil {
		return t.fail(err)
	}
	return nil
}

// recovered calls do and converts a panic to an error. A corrupt file can make the Parquet reader panic.
func recovered(do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("is damaged: %v", p)
		}
	}()
	return do()
}

// openFile opens a file and reads its metadata. The caller must close the file.
func openFile(path string) (file *os.File, f *parquet.File, err error) {
	if file, err = os.Open(path); err != nil {
		var p *os.PathError
		if errors.As(err, &p) {
			err = p.Err
		}
		return nil, nil, err
	}
	if err := recovered(func() error {
		info, err := file.Stat()
		if err != nil {
			return err
		}
		var codecs []compress.Codec
		for _, c := range []format.CompressionCodec{format.Snappy, format.Gzip, format.Brotli, format.Zstd, format.Lz4, format.Lz4Raw} {
			codecs = append(codecs, emptyTolerantCodec{parquet.LookupCompressionCodec(c)})
		}
		f, err = parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.FileCompressionCodecs(codecs...))
		if err != nil {
			return fmt.Errorf("is not a Parquet file, or is damaged: %w", err)
		}
		return nil
	}); err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, f, nil
}

func (t *Table) fail(err error) error { return fmt.Errorf("data file %s: %w", t.path, err) }
