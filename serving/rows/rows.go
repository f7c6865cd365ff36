// Package rows (implementation detail) converts between tensors and row-oriented JSON or CSV. In JSON, each row is a
// possibly nested array or, for a model with several inputs or outputs, an object of such arrays.
package rows

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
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
	return parse(specs, func(r *rowinput.Reader) (*rowinput.Rows, error) { return r.Objects(rows) })
}

// ParseCSV parses CSV without a header into a model's inputs. Each line is one row.
func ParseCSV(body []byte, specs []serving.Spec) ([]serving.Tensor, error) {
	return parse(specs, func(r *rowinput.Reader) (*rowinput.Rows, error) {
		rows, headed, err := r.CSV(body)
		if headed {
			err = &rowinput.RowError{Err: errors.New("is a header: want only rows")}
		}
		return rows, err
	})
}

func parse(specs []serving.Spec, read func(*rowinput.Reader) (*rowinput.Rows, error)) ([]serving.Tensor, error) {
	var columns []string
	for _, s := range specs {
		columns = append(columns, s.Columns...)
	}
	r, err := rowinput.New(specs, rowinput.Options{Columns: columns})
	if err != nil {
		return nil, err
	}
	rows, err := read(r)
	if e := (*rowinput.RowError)(nil); errors.As(err, &e) {
		return nil, &Error{e.Row, e.Err}
	} else if err != nil {
		return nil, err
	}
	return rows.Input(0, rows.Len(), nil), nil
}

// AppendField parses a field of a text file and appends it as a tensor element. It is for models whose bundles do
// not describe their columns.
func AppendField(out []byte, field string, t serving.Type) ([]byte, error) {
	return rowinput.AppendField(out, field, t)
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
