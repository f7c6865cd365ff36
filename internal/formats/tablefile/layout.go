package tablefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/internal/formats/arrowschema"
)

// A Layout tells how a leaf column of a Parquet file stores its values.
type Layout struct {
	Narrow bool  // a float32 holds each value exactly
	Shape  []int // the axes of each row if the column has tensors or lists of lists, and otherwise nil
}

// Layout returns the layout of a Parquet file's leaf columns. It reads the used ones that have lists of lists,
// and returns an error if one is ragged.
func (r *Reader) Layout(used map[int]bool) (list []Layout, err error) {
	path, err := r.Local()
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	defer func() {
		if p := recover(); p != nil { // the library panics on some damaged files
			err = fmt.Errorf("is damaged: %v", p)
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	f, err := parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	schema, _ := f.Lookup("ARROW:schema")
	tensors := arrowschema.Tensors(schema)
	for k, names := range f.Schema().Columns() {
		leaf, _ := f.Schema().Lookup(names...)
		t := leaf.Node.Type()
		l := Layout{Narrow: t.Kind() == parquet.Float || t.String() == "FLOAT16" || strings.HasPrefix(t.String(), "INT") && small(f, k)}
		if leaf.MaxRepetitionLevel > 1 && used[k] {
			n := nesting{shape: make([]int, leaf.MaxRepetitionLevel), at: make([]int, leaf.MaxRepetitionLevel)}
			if err := n.read(f, k); err != nil {
				return nil, fmt.Errorf("column %q: %w", names[0], err)
			}
			l.Shape = n.shape
		}
		if tensors[k] != "" && used[k] {
			shape, err := tensorShape(tensors[k])
			if err != nil {
				return nil, fmt.Errorf("column %q: %w", names[0], err)
			}
			l.Shape = append(l.Shape[:max(len(l.Shape)-1, 0)], shape...) // the innermost list stores the tensor
		}
		list = append(list, l)
	}
	return list, nil
}

// tensorShape returns the shape in the metadata of an arrow.fixed_shape_tensor column. The tensors must be row-major.
func tensorShape(metadata string) ([]int, error) {
	var t struct{ Shape, Permutation []int }
	if json.Unmarshal([]byte(metadata), &t) != nil || slices.ContainsFunc(t.Shape, func(d int) bool { return d < 1 }) {
		return nil, fmt.Errorf("its tensor metadata %.80q has no valid shape", metadata)
	}
	if !slices.IsSorted(t.Permutation) {
		return nil, fmt.Errorf("its tensors are stored as %v with the axis permutation %v: save them in row-major order, as with numpy.ascontiguousarray", t.Shape, t.Permutation)
	}
	return t.Shape, nil
}

// small reports whether the statistics of an integer leaf show that no value exceeds 2²⁴ in magnitude.
func small(f *parquet.File, leaf int) bool {
	for _, group := range f.RowGroups() {
		chunk := group.ColumnChunks()[leaf].(*parquet.FileColumnChunk)
		least, most, ok := chunk.Bounds()
		if !ok || most.Kind() != parquet.Int32 && most.Kind() != parquet.Int64 {
			return false
		}
		lo, hi := least.Int64(), most.Int64()
		if most.Kind() == parquet.Int32 {
			lo, hi = int64(least.Int32()), int64(most.Int32())
		}
		// An unsigned maximum beyond the signed range comes out negative.
		if lo < -1<<24 || hi < 0 || hi > 1<<24 {
			return false
		}
	}
	return true
}

// nesting follows the repetition levels of a column of nested lists. A value with level l > 0 starts the next element
// along axis l-1, which ends the lists of all deeper axes. Level 0 starts a row.
type nesting struct {
	shape []int // length of each axis; 0 until a list of the axis has ended
	at    []int // index of the last value along each axis
	rows  int
}

func (n *nesting) read(f *parquet.File, leaf int) error {
	for _, group := range f.RowGroups() {
		if group.NumRows() == 0 {
			continue
		}
		pages := group.ColumnChunks()[leaf].Pages()
		page, err := pages.ReadPage()
		for ; err == nil; page, err = pages.ReadPage() {
			for _, level := range page.RepetitionLevels() {
				if err = n.see(int(level)); err != nil {
					return errors.Join(err, pages.Close())
				}
			}
			parquet.Release(page)
		}
		pages.Close() // read-only
		if !errors.Is(err, io.EOF) {
			return err
		}
	}
	return n.see(0)
}

func (n *nesting) see(level int) error {
	for axis := level; n.rows > 0 && axis < len(n.at); axis++ {
		if n.shape[axis] != 0 && n.shape[axis] != n.at[axis]+1 {
			return fmt.Errorf("row %d is ragged or empty: give all lists along an axis the same length", n.rows)
		}
		n.shape[axis], n.at[axis] = n.at[axis]+1, 0
	}
	if level == 0 {
		n.rows++
	} else {
		n.at[level-1]++
	}
	return nil
}
