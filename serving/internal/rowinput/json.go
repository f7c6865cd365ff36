package rowinput

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// JSON adds a row, given as an object keyed by column name or as an array of all columns in the model's order. A
// column that an object lacks is a missing value, or 0 for a sparse model. An object may hold a list of columns, or a
// whole model input, as an array.
func (b *Rows) JSON(row []byte) error {
	r := b.reader
	if r.plain && len(r.inputs) == 1 && !bytes.HasPrefix(row, []byte("{")) {
		b.Next()
		return b.setJSON(0, row)
	}
	if b.named == nil {
		b.named = make(map[int]bool)
	}
	if len(row) > 0 && row[0] == '[' {
		return b.array(row)
	}
	var values map[string]json.RawMessage
	if json.Unmarshal(row, &values) != nil || values == nil {
		return fmt.Errorf("is %.40s: want an object of columns, as {%q: …}", row, r.Name(0))
	}
	b.Next()
	keys := slices.Sorted(maps.Keys(values))
	var arrays []int // the inputs that the row has as arrays
	for k, key := range r.keys {
		if at := text.Find(keys, key); at >= 0 && bytes.HasPrefix(values[keys[at]], []byte("[")) {
			if err := b.setJSON(k, values[keys[at]]); err != nil {
				return err
			}
			arrays = append(arrays, k)
			delete(values, keys[at])
		}
	}
	if len(arrays) == len(r.inputs) {
		return nil
	}
	expanded := false
	for _, key := range keys {
		expanded = r.expand(values, key) || expanded
	}
	if expanded || arrays != nil {
		keys = slices.Sorted(maps.Keys(values))
	}
	if !slices.Equal(keys, b.keys) {
		columns, err := r.Match(keys)
		if err != nil {
			return err
		}
		b.keys, b.columns = keys, columns
	}
	columns := b.columns
	b.noteUnknownKeys(keys, columns)
	set := 0
	for k, c := range columns {
		if c < 0 {
			continue
		}
		set++
		b.named[c] = true
		if err := b.value(c, values[keys[k]]); err != nil {
			return err
		}
	}
	if set == r.Width() || r.about.Table.Sparse || b.survey {
		return nil
	}
	columns = slices.Sorted(slices.Values(columns))
	for c := range r.Width() {
		_, there := slices.BinarySearch(columns, c)
		switch k, _ := r.locate(c); {
		case there || slices.Contains(arrays, k):
		case r.plain && len(r.options.Missing) == 0:
			return fmt.Errorf("has no %s", r.absentName(c))
		default:
			if err := b.value(c, []byte("null")); err != nil {
				return err
			}
		}
	}
	return nil
}

// absentName returns what a message calls a column that a JSON row lacks: its input, if it is the input's first.
func (r *Reader) absentName(column int) string {
	if k, at := r.locate(column); at == 0 && len(r.about.Columns) == 0 && !r.renamed {
		return r.keys[k]
	}
	return strconv.Quote(r.Name(column))
}

// expand replaces the array or object values[key] with its elements, named key[0] or key.inner, if the model has such
// columns. It reports whether it did. Keys that the row has itself take precedence.
func (r *Reader) expand(values map[string]json.RawMessage, key string) bool {
	value := values[key]
	if len(value) == 0 || value[0] != '[' && value[0] != '{' {
		return false
	}
	if _, ok := r.nested(key); !ok {
		return false
	}
	var members map[string]json.RawMessage
	var elements []json.RawMessage
	add := func(name string, inner json.RawMessage) {
		if values[name] == nil {
			values[name] = inner
			r.expand(values, name)
		}
	}
	if json.Unmarshal(value, &elements) != nil {
		_ = json.Unmarshal(value, &members) // it is a valid object
	}
	for i, inner := range elements {
		name := key + "[" + strconv.Itoa(i) + "]"
		add(name, inner)
		if c, _ := r.column(name); c == excess { // Match reports it
			break
		}
	}
	for name, inner := range members {
		add(key+"."+name, inner)
	}
	if c, _ := r.column(key); c < 0 {
		delete(values, key)
	}
	return true
}

func (b *Rows) array(row []byte) error {
	var values []json.RawMessage
	if err := json.Unmarshal(row, &values); err != nil {
		return err
	}
	if len(values) != b.reader.Width() {
		return fmt.Errorf("has %d values, the model takes %d: give them all, or an object that names them", len(values), b.reader.Width())
	}
	b.Next()
	b.unnamed = true
	for c, v := range values {
		b.named[c] = true
		if err := b.value(c, v); err != nil {
			return err
		}
	}
	return nil
}

// value sets a cell to a JSON value.
func (b *Rows) value(column int, v json.RawMessage) error {
	if !b.Wants(column) {
		return nil
	}
	switch {
	case v[0] == '[' || v[0] == '{':
		return fmt.Errorf("column %q: %.40s is not a single value", b.reader.Name(column), v)
	case b.reader.plain:
		if v[0] == 'n' && OneText(b.reader) && b.warning == "" {
			b.warning = fmt.Sprintf("row %d is null: nulls are scored as empty texts", b.rows)
		}
		return b.setCell(column, unquote(v))
	case v[0] == 'n':
		return b.set(column, missing)
	case v[0] == '"':
		return b.Text(column, unquote(v))
	}
	return b.Literal(column, string(v))
}

// Absent returns an *AbsentError if some columns appeared in no JSON row. Such columns are more likely misspelled
// than missing.
func (b *Rows) Absent() error {
	if b.named == nil || b.reader.plain {
		return nil
	}
	return b.reader.lacks(slices.Collect(maps.Keys(b.named)))
}

// AppendJSON appends row i of a model's outputs as a JSON object. An output with one element per row becomes a
// plain value, and probabilities become an object keyed by class name.
func (r *Reader) AppendJSON(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	out = append(out, '{')
	for k := range outputs {
		if k > 0 {
			out = append(out, ',')
		}
		t := outputs[k].Part(i, i+1)
		out = appendKey(out, t.Name)
		var err error
		switch {
		case r.classes(t):
			out, err = r.appendClasses(out, t)
		case serving.Spec{Shape: t.Shape}.Row() == 1:
			out, err = appendOne(out, t)
		default:
			out, err = v2.AppendNumbers(out, t)
		}
		if e := (*v2.NotFiniteError)(nil); errors.As(err, &e) {
			return nil, &serving.BadRequest{Err: fmt.Errorf("the model returned %v, which JSON can't carry: request CSV", e.Value)}
		}
	}
	return append(out, '}'), nil
}

// classes reports whether an output holds the probability of each class.
func (r *Reader) classes(t serving.Tensor) bool {
	return t.Name == "probabilities" && t.Type == serving.FP32 && len(t.Shape) == 2 && t.Shape[1] == len(r.about.Labels)
}

func (r *Reader) appendClasses(out []byte, t serving.Tensor) (_ []byte, err error) {
	out = append(out, '{')
	for k, label := range r.about.Labels {
		if k > 0 {
			out = append(out, ',')
		}
		if out, err = appendOne(appendKey(out, label), serving.Tensor{Type: t.Type, Data: t.Data[4*k : 4*k+4]}); err != nil {
			return nil, err
		}
	}
	return append(out, '}'), nil
}

func appendKey(out []byte, key string) []byte {
	quoted, _ := json.Marshal(key) // a string always marshals
	return append(append(out, quoted...), ':')
}

// appendOne appends the only element of t, without brackets.
func appendOne(out []byte, t serving.Tensor) ([]byte, error) {
	more, err := v2.AppendNumbers(out, t)
	if err != nil {
		return nil, err
	}
	return slices.Delete(more[:len(more)-1], len(out), len(out)+1), nil
}
