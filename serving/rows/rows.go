// Package rows (implementation detail) converts between tensors and row-oriented JSON or CSV. In JSON, each row is a
// possibly nested array or, for a model with several inputs or outputs, an object of such arrays.
package rows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// An Error reports a problem with one row.
type Error struct {
	Row int // zero-based index in the batch
	Err error
}

// Error returns the message, prefixed with the row index.
func (e *Error) Error() string { return fmt.Sprintf("row %d: %v", e.Row, e.Err) }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// Parse converts rows, each of which must be valid JSON, to a model's input tensors.
func Parse(rows []json.RawMessage, specs []serving.Spec) ([]serving.Tensor, error) {
	tensors := make([]serving.Tensor, len(specs))
	for k, spec := range specs {
		if len(spec.Shape) == 0 {
			return nil, rowless(spec)
		}
		tensors[k] = serving.Tensor{Name: spec.Name, Type: spec.Type, Shape: slices.Clone(spec.Shape)}
		tensors[k].Shape[0] = len(rows)
	}
	for i, row := range rows {
		if err := parse(row, specs, tensors); err != nil {
			return nil, &Error{i, err}
		}
	}
	return tensors, nil
}

// rowless returns the error for a model input that is a scalar, which cannot be sent as rows.
func rowless(spec serving.Spec) error {
	return fmt.Errorf("input %s is a scalar and has no rows: use the Open Inference Protocol", spec.Name)
}

// parse decodes one JSON row and appends its values to the model's input tensors, which specs describes.
func parse(row json.RawMessage, specs []serving.Spec, tensors []serving.Tensor) error {
	var fields map[string]json.RawMessage
	if bytes.HasPrefix(row, []byte("{")) {
		if err := json.Unmarshal(row, &fields); err != nil {
			return err
		}
	} else if len(specs) > 1 {
		return fmt.Errorf("the model has %d inputs: each row must be an object that names them", len(specs))
	}
	for k, spec := range specs {
		value := row
		if fields != nil {
			var ok bool
			if value, ok = fields[spec.Name]; !ok {
				var err error
				if value, err = named(fields, spec); err != nil {
					return err
				}
			}
		}
		if len(spec.Shape) == 1 {
			value = slices.Concat([]byte("["), value, []byte("]")) // one scalar per row
		}
		if !bytes.HasPrefix(value, []byte("[")) {
			return fmt.Errorf("%s is %.40s, want an array: each row needs its own brackets", spec.Name, value)
		}
		spec, err := sized(value, spec, &tensors[k])
		if err != nil {
			return fmt.Errorf("%s: %w", spec.Name, err)
		}
		numbers, err := v2.Numbers(value, spec.Type, spec.Row())
		if err != nil {
			return fmt.Errorf("%s: %w", spec.Name, err)
		}
		if n := spec.Type.Count(numbers); n != spec.Row() {
			return fmt.Errorf("%s has %d numbers, want %d", spec.Name, n, spec.Row())
		}
		tensors[k].Data = append(tensors[k].Data, numbers...)
	}
	return nil
}

// named converts a JSON row that is keyed by table column names to a JSON array in the order of spec.Columns.
func named(fields map[string]json.RawMessage, spec serving.Spec) (json.RawMessage, error) {
	if len(spec.Columns) == 0 || len(spec.Columns) != spec.Row() {
		return nil, fmt.Errorf("has no %s", spec.Name)
	}
	keys := slices.Sorted(maps.Keys(fields))
	row := []byte("[")
	for i, column := range spec.Columns {
		k := text.Find(keys, column)
		if k < 0 {
			return nil, fmt.Errorf("has no %q", column)
		}
		if i > 0 {
			row = append(row, ',')
		}
		row = append(row, fields[keys[k]]...)
	}
	return append(row, ']'), nil
}

// Append appends row i of a model's outputs to out as JSON. It returns an *Error for values that JSON cannot
// represent.
func Append(out []byte, outputs []serving.Tensor, i int) ([]byte, error) {
	if len(outputs) > 1 {
		out = append(out, '{')
	}
	for k, t := range outputs {
		if len(outputs) > 1 {
			if k > 0 {
				out = append(out, ',')
			}
			out = strconv.AppendQuote(out, t.Name)
			out = append(out, ':')
		}
		var err error
		if out, err = v2.AppendNumbers(out, t.Part(i, i+1)); err != nil {
			return nil, &Error{i, err}
		}
	}
	if len(outputs) > 1 {
		out = append(out, '}')
	}
	return out, nil
}
