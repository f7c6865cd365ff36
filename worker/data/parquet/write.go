package parquet

import (
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

// A Column describes a column for a Writer. The field Zero specifies the column's Go type by example; its value is
// ignored. A column of type *int64 or *string is nullable.
type Column struct {
	Name string
	Zero any
}

// A Writer writes a Parquet file row by row.
type Writer struct {
	to  *parquet.GenericWriter[any]
	row parquet.Row
}

// ordered is a Parquet schema group that keeps its columns in the given order. A plain parquet.Group sorts them by
// name.
type ordered struct {
	parquet.Group
	fields []parquet.Field
}

func (o ordered) Fields() []parquet.Field { return o.fields }

// NewWriter returns a Writer that writes a file with the given columns.
func NewWriter(to io.Writer, columns []Column) (*Writer, error) {
	group, at := make(parquet.Group), make(map[string]int)
	for i, c := range columns {
		node, err := node(c.Zero)
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", c.Name, err)
		}
		if _, twice := at[c.Name]; twice {
			return nil, fmt.Errorf("two columns are named %q", c.Name)
		}
		group[c.Name], at[c.Name] = node, i
	}
	o := ordered{group, make([]parquet.Field, len(columns))}
	for _, f := range group.Fields() {
		o.fields[at[f.Name()]] = f
	}
	w := parquet.NewGenericWriter[any](to, parquet.NewSchema("rows", o), parquet.Compression(&parquet.Snappy))
	return &Writer{to: w, row: make(parquet.Row, len(columns))}, nil
}

func node(zero any) (parquet.Node, error) {
	switch zero.(type) {
	case float32:
		return parquet.Leaf(parquet.FloatType), nil
	case float64:
		return parquet.Leaf(parquet.DoubleType), nil
	case bool:
		return parquet.Leaf(parquet.BooleanType), nil
	case int32:
		return parquet.Int(32), nil
	case int64:
		return parquet.Int(64), nil
	case uint32:
		return parquet.Uint(32), nil
	case uint64:
		return parquet.Uint(64), nil
	case string:
		return parquet.String(), nil
	case *int64:
		return parquet.Optional(parquet.Int(64)), nil
	case *string:
		return parquet.Optional(parquet.String()), nil
	}
	return nil, fmt.Errorf("cannot write values of type %T", zero)
}

// Write adds a row. Each value must have the type of its column.
func (w *Writer) Write(values []any) error {
	for i, v := range values {
		switch v := v.(type) {
		case *int64:
			w.row[i] = nullable(v, i)
		case *string:
			w.row[i] = nullable(v, i)
		default:
			w.row[i] = parquet.ValueOf(v).Level(0, 0, i)
		}
	}
	_, err := w.to.WriteRows([]parquet.Row{w.row})
	return err
}

func nullable[T any](v *T, column int) parquet.Value {
	if v == nil {
		return parquet.NullValue().Level(0, 0, column)
	}
	return parquet.ValueOf(*v).Level(0, 1, column)
}

// Close flushes the buffered rows and writes the file's footer.
func (w *Writer) Close() error { return w.to.Close() }
