package tabular

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// JSON adds a row, given as an object keyed by column name or as an array of all columns in the model's order. A
// column that an object lacks is a missing value, or 0 for a sparse model.
func (b *Rows) JSON(row []byte) error {
	r := b.reader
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
	keys := slices.Sorted(maps.Keys(values))
	columns, err := r.Match(keys)
	if err != nil {
		return err
	}
	b.Next()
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
	slices.Sort(columns)
	for c := range r.Width() {
		if _, there := slices.BinarySearch(columns, c); !there {
			if err := b.set(c, missing); err != nil {
				return err
			}
		}
	}
	return nil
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
	switch v[0] {
	case 'n':
		return b.set(column, missing)
	case '[', '{':
		return fmt.Errorf("column %q: %.40s is not a single value", b.reader.Name(column), v)
	case '"':
		var field string
		if err := json.Unmarshal(v, &field); err != nil {
			return err
		}
		return b.Text(column, field)
	}
	return b.Literal(column, string(v))
}

// Absent returns an *AbsentError if some columns appeared in no JSON row. Such columns are more likely misspelled
// than missing.
func (b *Rows) Absent() error {
	if b.named == nil {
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
		t, width := outputs[k].Part(i, i+1), 1
		for _, d := range t.Shape {
			width *= d
		}
		out = appendKey(out, t.Name)
		var err error
		switch {
		case r.classes(t):
			out, err = r.appendClasses(out, t)
		case width == 1:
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
