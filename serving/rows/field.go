package rows

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// AppendField appends a field of a text file as an element of a tensor, for a model whose bundle doesn't
// describe columns.
func AppendField(out []byte, field string, t serving.Type) ([]byte, error) {
	if t == serving.BYTES {
		return v2.AppendNumber(out, text.Clean(field), t)
	}
	more, err := v2.AppendNumber(out, field, t)
	if err == nil && !strings.ContainsAny(field, "_xX") { // strconv also reads Go's own spellings
		return more, nil
	}
	c := text.Parse(field)
	plain, why := c.Digits()
	switch is, _ := text.Truth(field); {
	case errors.Is(why, text.ErrAmbiguous):
		return nil, why
	case c.Kind == text.Boolean:
		plain = strconv.FormatBool(is)
	case t != serving.FP32 && t != serving.FP64:
		plain = strings.TrimSuffix(plain, ".0") // as programs write whole numbers beside missing ones
	}
	if more, err = v2.AppendNumber(out, plain, t); err != nil {
		return nil, fmt.Errorf("%.40q is no %s", field, noun(t))
	}
	return more, nil
}

// noun is what people call the elements of a type.
func noun(t serving.Type) string {
	switch t {
	case serving.FP16, serving.BF16, serving.FP32, serving.FP64:
		return "number"
	case serving.BOOL:
		return "true or false"
	}
	return "whole number (" + string(t) + ")"
}
