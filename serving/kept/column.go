package kept

import (
	"cmp"
	"encoding/json"
	"io"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// field is the name and type of a column in a Parquet file.
type field struct {
	name string
	node parquet.Node
}

// ordered is a parquet.Group that keeps its columns in order instead of sorting them by name.
type ordered struct {
	parquet.Group
	fields []parquet.Field
}

func (o ordered) Fields() []parquet.Field { return o.fields }

// newWriter returns a Parquet writer. If two columns have the same name, the earlier one is prefixed with
// underscores.
func newWriter(to io.Writer, fields []field, options ...parquet.WriterOption) *parquet.GenericWriter[any] {
	o, at := ordered{make(parquet.Group), make([]parquet.Field, len(fields))}, make(map[string]int)
	for i, f := range slices.Backward(fields) {
		for o.Group[f.name] != nil {
			f.name = "_" + f.name
		}
		o.Group[f.name], at[f.name] = f.node, i
	}
	for _, f := range o.Group.Fields() {
		o.fields[at[f.Name()]] = f
	}
	return parquet.NewGenericWriter[any](to, append(options, parquet.NewSchema("rows", o), parquet.Compression(&parquet.Snappy))...)
}

// A column is a column of the prediction log that takes its values from an input or output tensor: either a whole
// row as a list, or a single element.
type column struct {
	field
	tensor, element int
	list            bool
	cell            func(float32) parquet.Value // decodes a nullable table column; nil for other columns
}

// append appends the column's Parquet values for the given row of the tensors to a Parquet row. The argument at is
// the column's index in the file.
func (c column) append(to parquet.Row, at int, tensors []cells, row int) parquet.Row {
	t := tensors[c.tensor]
	if c.list {
		if t.width == 0 {
			return append(to, parquet.NullValue().Level(0, 0, at))
		}
		for i := range t.width {
			to = append(to, t.at(row*t.width+i).Level(min(i, 1), 1, at))
		}
		return to
	}
	v := t.at(row*t.width + c.element)
	if c.cell == nil {
		return append(to, v.Level(0, 0, at))
	}
	if x := v.Float(); x == x {
		if v = c.cell(x); !v.IsNull() {
			return append(to, v.Level(0, 1, at))
		}
	}
	return append(to, parquet.NullValue().Level(0, 0, at))
}

// tensorColumns returns one prediction log column per tensor. It is a list column unless the tensor has one element
// per row.
func tensorColumns(tensors []serving.Tensor) (columns []column) {
	for i, t := range tensors {
		c := column{field: field{t.Name, nodeOf(t.Type)}, tensor: i, list: width(t) != 1}
		if c.list {
			c.node = parquet.List(c.node)
		}
		columns = append(columns, c)
	}
	return columns
}

// inputColumns returns the prediction log columns for a request's inputs: the columns of the model's training table
// or, if it had none, one column per tensor.
func inputColumns(in []serving.Tensor, about *bundle.Preprocessing) (columns []column) {
	if len(in) != 1 || in[0].Type != serving.FP32 || len(about.Columns) == 0 || width(in[0]) != len(about.Columns) {
		return tensorColumns(in)
	}
	for i, name := range about.Columns {
		node, cell := cellOf(about.Table, name)
		columns = append(columns, column{field: field{name, parquet.Optional(node)}, element: i, cell: cell})
	}
	return columns
}

// cellOf returns the Parquet type for the named input column of a tabular model, and a function that converts the
// model's float32 input back to a value of that type, such as a category name or a date. table may be nil.
func cellOf(table *bundle.Table, name string) (parquet.Node, func(float32) parquet.Value) {
	if table == nil {
		table = new(bundle.Table)
	}
	if names, ok := table.Categories[name]; ok {
		return parquet.String(), func(x float32) parquet.Value {
			if x < 0 || x >= float32(len(names)) {
				return parquet.NullValue()
			}
			return parquet.ValueOf(names[int(x)])
		}
	}
	switch table.Kinds[name] {
	case "boolean":
		return parquet.Leaf(parquet.BooleanType), func(x float32) parquet.Value { return parquet.BooleanValue(x != 0) }
	case "date":
		return parquet.Date(), func(x float32) parquet.Value { return parquet.Int32Value(int32(math.Floor(float64(x)))) }
	case "time":
		return parquet.Timestamp(parquet.Millisecond), func(x float32) parquet.Value { return parquet.Int64Value(int64(float64(x) * 1e3)) }
	}
	return parquet.Leaf(parquet.FloatType), parquet.FloatValue
}

// formatsOf returns the types and the number and date formats of a table's columns as JSON, or "" if there are
// none. table may be nil. The prediction log stores parsed values rather than the clients' text. A model that is
// trained on the log needs this metadata to parse requests in the clients' formats.
func formatsOf(table *bundle.Table) string {
	if table == nil || len(table.Kinds)+len(table.Spellings) == 0 {
		return ""
	}
	formats := make(map[string]text.Format)
	for name, kind := range table.Kinds {
		formats[name] = text.Format{Kind: text.Kind(kind)}
	}
	for name, spelling := range table.Spellings {
		formats[name] = text.Format{Kind: formats[name].Kind, Spelling: text.Spelling(spelling)}
	}
	encoded, _ := json.Marshal(formats) // marshaling strings and booleans cannot fail
	return string(encoded)
}

// withFormats returns a writer option that stores formats, the JSON description of column formats from formatsOf,
// in a Parquet file's metadata.
func withFormats(formats string) parquet.WriterOption {
	return parquet.KeyValueMetadata(text.FormatsKey, cmp.Or(formats, "{}"))
}

func nodeOf(t serving.Type) parquet.Node {
	switch t {
	case serving.FP16, serving.BF16, serving.FP32:
		return parquet.Leaf(parquet.FloatType)
	case serving.FP64:
		return parquet.Leaf(parquet.DoubleType)
	case serving.BOOL:
		return parquet.Leaf(parquet.BooleanType)
	case serving.BYTES:
		return parquet.String()
	case serving.UINT64:
		return parquet.Uint(64)
	}
	return parquet.Int(64)
}

// width returns the number of elements per row of t.
func width(t serving.Tensor) int { return serving.Spec{Shape: t.Shape}.Row() }

// cells gives access to a tensor's elements as Parquet values.
type cells struct {
	of    serving.Type
	width int
	data  []byte
	texts []string
}

func cellsOf(tensors []serving.Tensor) []cells {
	all := make([]cells, len(tensors))
	for i, t := range tensors {
		all[i] = cells{of: t.Type, width: width(t), data: t.Data}
		if t.Type == serving.BYTES {
			all[i].texts, _ = serving.Strings(t.Data) // the model has already accepted or produced them, so they are valid
		}
	}
	return all
}

// at returns element i as a value of the type given by nodeOf.
func (c cells) at(i int) parquet.Value {
	switch c.of {
	case serving.BYTES:
		return parquet.ValueOf(c.texts[i])
	case serving.FP16, serving.BF16, serving.FP32:
		return parquet.FloatValue(float32(numeric.At(c.of, c.data, i)))
	case serving.FP64:
		return parquet.DoubleValue(numeric.At(c.of, c.data, i))
	case serving.BOOL:
		return parquet.BooleanValue(c.data[i] != 0)
	}
	return parquet.Int64Value(numeric.Int(c.of, c.data, i))
}
