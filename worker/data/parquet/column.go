package parquet

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// column is one that holds values.
type column struct {
	leaf    *parquet.Column
	name    string // without what the format puts around the elements of a list
	path    string // with it
	element int    // the definition level from which on a list has an element
	meaning
}

// columnsOf are the columns of a file, in their order.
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
			all = append(all, column{leaf: c, name: strings.Join(names, "."), path: strings.Join(c.Path(), "."), element: element, meaning: meaningOf(c.Type())})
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
			// list.element is the name of the list: the group between them has no other children.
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

// each calls do for every value of a column, with its row.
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
		return fmt.Errorf("column %q has %d values, and the file %d rows", c.name, row+1, t.rows)
	}
	return nil
}

// values calls do for every value of a part of a column.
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
