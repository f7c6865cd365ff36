package rowinput

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// fixed reports whether the rows of input k have a fixed shape, so that its columns are cells.
func (b *Rows) fixed(k int) bool { return !variable(b.reader.inputs[k]) }

// setCell parses field as a cell of the last row, for a plain Reader.
func (b *Rows) setCell(column int, field string) error {
	k, at := b.reader.locate(column)
	if !b.fixed(k) {
		return variableError(b.reader.inputs[k])
	}
	if err := b.setField(k, at, field); err != nil {
		return fmt.Errorf("column %q: %w", b.reader.Name(column), err)
	}
	return nil
}

// element returns the memory of element at of numeric input k in the last row, as an empty slice to append to.
func (b *Rows) element(k, at, size int) []byte {
	from := len(b.data[k]) - size*(b.widths[k]-at)
	return b.data[k][from : from : from+size]
}

// setField parses field as element at of input k in the last row.
func (b *Rows) setField(k, at int, field string) (err error) {
	t, o := b.reader.inputs[k].Type, &b.reader.options
	if t == serving.BYTES {
		b.texts[k][len(b.texts[k])-b.widths[k]+at] = strings.Clone(field)
		return nil
	}
	if t == serving.FP32 {
		if v, signs, ok := text.Float(field); ok && signs&(text.Comma|text.CommaOrThousands) == 0 && !math.IsInf(float64(v), 0) {
			return b.setFloat(k, at, float64(v), false)
		}
	}
	out, gap := b.element(k, at, t.Bytes()), text.Missing(field)
	switch {
	case gap && len(o.Missing) > 0:
		field = o.Missing[(b.reader.starts[k]+at)%len(o.Missing)]
		if _, err := v2.AppendNumber(out, field, t); err != nil {
			return fmt.Errorf("--missing %s is not a valid %s", field, t)
		}
		return nil
	case gap && !o.Complete && (t == serving.FP32 || t == serving.FP64):
		field = "NaN"
	}
	if _, err = AppendField(out, field, t); err != nil && gap {
		return fmt.Errorf("%w: the value is missing: fill it in%s", err, o.Remedy)
	}
	return err
}

// setFloat sets element at of input k in the last row to v. If null is set, NaN stands for an empty cell, and
// infinity for a number that did not fit a float32.
func (b *Rows) setFloat(k, at int, v float64, null bool) error {
	switch t := b.reader.inputs[k].Type; {
	case v != v && !null:
		return b.setField(k, at, "NaN")
	case null && math.IsInf(v, 0):
		return fmt.Errorf("%v is not a finite number", v)
	case v == v && t == serving.FP64:
		binary.LittleEndian.PutUint64(b.element(k, at, 8)[:8], math.Float64bits(v))
	case t == serving.INT64 && v == math.Trunc(v) && math.Abs(v) < 1<<63:
		binary.LittleEndian.PutUint64(b.element(k, at, 8)[:8], uint64(int64(v)))
	case t == serving.FP32 && math.Abs(v) <= math.MaxFloat32:
		binary.LittleEndian.PutUint32(b.element(k, at, 4)[:4], math.Float32bits(float32(v)))
	default:
		return b.setField(k, at, formatFloat(v))
	}
	return nil
}

// formatFloat returns v as a cell, in which whole numbers have all their digits and NaN is empty.
func formatFloat(v float64) string {
	switch {
	case v != v:
		return ""
	case v == 0: // integers have no negative zero
		return "0"
	case v == math.Trunc(v):
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}

// AppendField parses a cell as an element of type t, and appends it to out.
func AppendField(out []byte, field string, t serving.Type) ([]byte, error) {
	if t == serving.BYTES {
		return v2.AppendNumber(out, text.Clean(field), t)
	}
	more, err := v2.AppendNumber(out, field, t)
	if err == nil && !strings.ContainsAny(field, "_xX") { // strconv also accepts Go-specific syntax
		return more, nil
	}
	c := text.Parse(field)
	plain, why := c.Digits()
	switch is, _ := text.Truth(field); {
	case errors.Is(why, text.ErrAmbiguous):
		return nil, why
	case c.Kind == text.Boolean && is:
		plain = "1"
	case c.Kind == text.Boolean:
		plain = "0"
	case t != serving.FP32 && t != serving.FP64:
		if whole, fraction, _ := strings.Cut(plain, "."); strings.Trim(fraction, "0") == "" {
			plain = whole // some programs write 3.0 in integer columns with missing values
		}
	}
	if more, err = v2.AppendNumber(out, plain, t); err != nil {
		return nil, fmt.Errorf("%.40q is not %s", field, noun(t))
	}
	return more, nil
}

// noun describes a value of type t, for error messages.
func noun(t serving.Type) string {
	switch t {
	case serving.FP16, serving.BF16, serving.FP32, serving.FP64:
		return "a number"
	case serving.BOOL:
		return "true or false"
	}
	return "an integer (" + string(t) + ")"
}
