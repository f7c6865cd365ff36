package parquet

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// column is a leaf column of a Parquet schema.
type column struct {
	leaf    *parquet.Column
	name    string // dotted name, without the wrapper groups around list elements
	path    string // dotted name, with the wrapper groups
	element int    // minimum definition level at which a list has an element
	logicalType
}

// columnsOf returns the leaf columns of a file, in order.
func columnsOf(f *parquet.File) (all []column) {
	var walk func(c *parquet.Column, names []string, level, element int)
	walk = func(c *parquet.Column, names []string, level, element int) {
		if !c.Required() {
			level++
		}
		if c.Repeated() {
			element = level
		}
		if c.Leaf() {
			all = append(all, column{leaf: c, name: strings.Join(names, "."), path: strings.Join(c.Path(), "."), element: element, logicalType: logicalTypeOf(c.Type())})
			return
		}
		inner := c.Columns()
		list := false
		if l := c.Type().LogicalType(); l != nil && len(inner) == 1 && inner[0].Repeated() {
			_, list = l.Value.(*format.ListType)
		}
		for _, child := range inner {
			if !list {
				walk(child, append(names[:len(names):len(names)], child.Name()), level, element)
				continue
			}
			// A list's element gets the name of the list, because the group between them has no other children.
			if between := child.Columns(); !child.Leaf() && len(between) == 1 {
				walk(between[0], names, level+1, level+1)
			} else {
				walk(child, names, level, element)
			}
		}
	}
	for _, c := range f.Root().Columns() {
		walk(c, []string{c.Name()}, 0, 0)
	}
	return all
}

// each calls do for every value of a column, with its row index.
func (t *Table) each(f *parquet.File, c column, do func(row int, v parquet.Value) error) error {
	row := -1
	for _, group := range f.RowGroups() {
		err := values(group.ColumnChunks()[c.leaf.Index()], func(v parquet.Value) error {
			if v.RepetitionLevel() == 0 {
				row++
			}
			if err := do(row, v); errors.As(err, new(listError)) {
				return err
			} else if err != nil {
				return fmt.Errorf("row %d, column %q: %w", row, c.name, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if row+1 != t.rows {
		return fmt.Errorf("column %q has %d values, but the file has %d rows", c.name, row+1, t.rows)
	}
	return nil
}

// values calls do for every value of a column chunk.
func values(chunk parquet.ColumnChunk, do func(parquet.Value) error) (err error) {
	pages := chunk.Pages()
	defer func() { err = errors.Join(err, pages.Close()) }()
	buffer := make([]parquet.Value, 1024)
	for {
		page, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		err = pageValues(page.Values(), buffer, do)
		parquet.Release(page)
		if err != nil {
			return err
		}
	}
}

func pageValues(r parquet.ValueReader, buffer []parquet.Value, do func(parquet.Value) error) error {
	for {
		n, err := r.ReadValues(buffer)
		for _, v := range buffer[:n] {
			if err := do(v); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if n == 0 {
			return io.ErrNoProgress
		}
	}
}
