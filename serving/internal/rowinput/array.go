package rowinput

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/v2"
)

// variable reports whether an input's rows have an axis of any length.
func variable(s serving.Spec) bool { return slices.Contains(s.Shape[1:], serving.Open) }

func variableError(s serving.Spec) error {
	return fmt.Errorf("input %s has variable-length rows, so it takes an array per row: send JSON, or give a .jsonl, .parquet or .npy file", s.Name)
}

func withoutOnes(shape []int) []int {
	return slices.DeleteFunc(slices.Clone(shape), func(d int) bool { return d == 1 })
}

// Fit compares the shape of one row with an input's, axis by axis, and returns the shape of the row in the input
// tensor. Axes of size 1 may be absent, and a row of a fixed size may be flat. So may the input, which then has no
// axes to compare (see Warning).
func Fit(s serving.Spec, given []int) ([]int, error) {
	want := s.Shape[1:]
	if !variable(s) {
		switch axes, n := withoutOnes(given), (serving.Spec{Shape: append([]int{1}, given...)}).Row(); {
		case len(axes) <= 1 && n != s.Row():
			return nil, fmt.Errorf("%s has %d numbers, want %d", s.Name, n, s.Row())
		case len(axes) <= 1 || len(withoutOnes(want)) == 1 && n == s.Row() || slices.Equal(axes, withoutOnes(want)):
			return want, nil
		}
	} else if all := len(given) == len(want); all || len(given) == len(withoutOnes(want)) {
		shape, rest := slices.Clone(want), given
		for i, d := range want {
			if all || d != 1 {
				if d != rest[0] && d != serving.Open || rest[0] == 0 {
					break
				}
				shape[i], rest = rest[0], rest[1:]
			}
		}
		if len(rest) == 0 {
			return shape, nil
		}
	}
	return nil, fmt.Errorf("%s has a row of shape %v, the model takes %v: transpose or reshape it", s.Name, given, want)
}

// SetArray sets all of input k in the last row to the array t, whose shape is that of one row. Elements are converted
// to the input's type without passing through another, and strings are parsed. If nulls is set, NaN stands for a
// missing value even for a model that takes none.
func SetArray(b *Rows, k int, t serving.Tensor, nulls bool) error {
	r, spec := b.reader, b.reader.inputs[k]
	shape, err := Fit(spec, t.Shape)
	if err != nil {
		return err
	}
	if len(t.Shape) > 1 && b.warning == "" && len(withoutOnes(t.Shape)) > len(withoutOnes(shape)) {
		b.warning = fmt.Sprintf("input %s is flat, so rows of shape %v are read with the last axis varying fastest", spec.Name, t.Shape)
	}
	if variable(spec) {
		if b.shapes[k] != nil && !slices.Equal(shape, b.shapes[k]) {
			return fmt.Errorf("%s: a row of shape %v after others of %v: pad them to the same length, or send them separately", spec.Name, shape, b.shapes[k])
		}
		b.shapes[k], b.widths[k] = shape, t.Type.Count(t.Data)
		b.extend(k)
	}
	size := t.Type.Bytes()
	if r.plain && t.Type == spec.Type && size > 0 && !nulls && len(r.options.Missing) == 0 {
		copy(b.data[k][len(b.data[k])-len(t.Data):], t.Data)
		return nil
	}
	for at := 0; len(t.Data) > 0; at++ {
		v, exact := exactFloat(t)
		if exact {
			t.Data = t.Data[size:]
		}
		switch {
		case !exact && r.plain:
			err = b.setField(k, at, shift(&t))
		case !exact:
			err = b.Literal(at, shift(&t))
		case r.plain:
			err = b.setFloat(k, at, v, nulls)
		case t.Type != serving.FP32 && v == v && r.Categorical(at):
			err = b.Literal(at, formatFloat(v))
		default:
			err = b.Number(at, float32(v))
		}
		if err != nil && r.plain {
			return fmt.Errorf("%s[%d]: %w", spec.Name, at, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Warning returns a way in which the rows may have been read differently than intended, or "".
func Warning(b *Rows) string { return b.warning }

// exactFloat returns the first element of t, if it is a number that a float64 holds exactly.
func exactFloat(t serving.Tensor) (v float64, ok bool) {
	if t.Type == serving.BYTES {
		return 0, false
	}
	v = numeric.At(t.Type, t.Data, 0)
	return v, math.Abs(v) < 1<<53 || numeric.IsFloat(t.Type)
}

// setJSON sets all of input k in the last row to a JSON value, which need not be valid if it is an array.
func (b *Rows) setJSON(k int, value []byte) error {
	spec := b.reader.inputs[k]
	oneText := spec.Type == serving.BYTES && spec.Row() == 1
	if !bytes.HasPrefix(value, []byte("[")) {
		switch {
		case oneText && !variable(spec) && (!json.Valid(value) || value[0] != 'n' && value[0] != '"'):
			return fmt.Errorf("%s is %.40s, want a string", spec.Name, value)
		case variable(spec) || spec.Row() != 1 || !json.Valid(value) || !oneText && value[0] == '"':
			return fmt.Errorf("%s is %.40s, want an array: each row needs its own brackets", spec.Name, value)
		}
		return b.value(b.reader.starts[k], value)
	}
	most := len(value)
	if !variable(spec) {
		most = spec.Row()
	}
	t := serving.Tensor{Type: spec.Type}
	var err error
	t.Data, err = v2.Numbers(value, spec.Type, most)
	switch {
	case err == nil && spec.Type != serving.BYTES && bytes.IndexByte(value[1:], '[') < 0:
		t.Shape = []int{t.Type.Count(t.Data)}
	case err == nil:
		t.Shape, err = walk(value, func([]byte) {})
	case !oneText && json.Valid(value): // the values need the cell parser, or there are too many
		t = serving.Tensor{Type: serving.BYTES}
		t.Shape, err = walk(value, func(scalar []byte) { t.Data = serving.AppendString(t.Data, unquote(scalar)) })
	}
	if err != nil {
		return fmt.Errorf("%s: %w", spec.Name, err)
	}
	return SetArray(b, k, t, bytes.IndexByte(value, 'n') >= 0)
}

// unquote converts a valid JSON scalar to a cell: a string loses its quotes, and null is empty.
func unquote(scalar []byte) (field string) {
	if scalar[0] != '"' && scalar[0] != 'n' {
		return string(scalar)
	}
	_ = json.Unmarshal(scalar, &field) // it is valid
	return field
}

var errRagged = errors.New("the array is ragged: give all arrays along an axis the same length")

// walk passes the scalars of a valid JSON array to do, and returns the array's shape.
func walk(array []byte, do func(scalar []byte)) (shape []int, err error) {
	var open []int // number of elements so far in each open array
	scalars := false
	for i := 0; i < len(array); i++ {
		c, last := array[i], len(open)-1
		switch {
		case c <= ' ' || c == ',':
			continue
		case c == '{':
			return nil, errors.New("the array holds an object: want values")
		case c == ']':
			if shape[last] >= 0 && shape[last] != open[last] {
				return nil, errRagged
			}
			shape[last], open = open[last], open[:last]
			continue
		case last >= 0:
			open[last]++
		}
		if c == '[' {
			if open = append(open, 0); len(open) > len(shape) && scalars {
				return nil, errRagged
			} else if len(open) > len(shape) {
				shape = append(shape, -1)
			}
			continue
		}
		if len(open) < len(shape) {
			return nil, errRagged
		}
		end := scalarEnd(array, i)
		do(array[i:end])
		i, scalars = end-1, true
	}
	return shape, nil
}

// scalarEnd returns the index after the scalar that begins at array[i].
func scalarEnd(array []byte, i int) int {
	if array[i] != '"' {
		for array[i] != ',' && array[i] != ']' && array[i] > ' ' {
			i++
		}
		return i
	}
	for i++; array[i] != '"'; i++ {
		if array[i] == '\\' {
			i++
		}
	}
	return i + 1
}
