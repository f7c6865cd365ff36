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

// AppendField parses a field of a text file and appends it as a tensor element. It is for models whose bundles do
// not describe their columns.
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
	case c.Kind == text.Boolean:
		plain = strconv.FormatBool(is)
	case t != serving.FP32 && t != serving.FP64:
		plain = strings.TrimSuffix(plain, ".0") // some programs write integers this way in columns with missing values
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
