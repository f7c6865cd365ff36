package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/text"
)

// number is what a field says in a column of numbers, or of a kind that bundle.Table names. It is NaN
// where it is missing.
func number(field, kind string) (float32, error) {
	v, err := strconv.ParseFloat(field, 32)
	if err != nil {
		v, err = spelt(text.Clean(field), kind)
	}
	if math.IsInf(v, 0) {
		err = fmt.Errorf("%.40q is no number that float32 has", field)
	}
	return float32(v), err
}

func spelt(field, kind string) (float64, error) {
	switch {
	case text.Missing(field):
		return math.NaN(), nil
	case kind == "boolean" && strings.EqualFold(field, "true"):
		return 1, nil
	case kind == "boolean" && strings.EqualFold(field, "false"):
		return 0, nil
	case kind == "date":
		if t, err := time.Parse(time.DateOnly, field); err == nil {
			return float64(t.Unix() / 86400), nil
		}
	}
	plain, err := new(text.Decimals).Number(field, 0)
	if err == nil {
		return strconv.ParseFloat(plain, 32)
	}
	if errors.Is(err, text.ErrAmbiguous) {
		return 0, err
	}
	return 0, fmt.Errorf("%.40q is no %s, as training had here: correct it, or leave it empty", field, cmp.Or(kind, "number"))
}

// categories finds those of a column.
type categories struct {
	exact map[string]int
	alike map[string]int // by their plain spelling; -1 where several have one
}

func categoriesOf(list []string) *categories {
	c := &categories{make(map[string]int, len(list)), make(map[string]int)}
	for i, name := range list {
		c.exact[name] = i
		if key := plain(name); key != "" {
			enter(c.alike, key, i)
		}
	}
	return c
}

// plain is the one spelling of a number or a boolean, which programs write in several: 7 and 7.0, true
// and True. It is empty for other texts.
func plain(field string) string {
	if strings.EqualFold(field, "true") || strings.EqualFold(field, "false") {
		return strings.ToLower(field)
	}
	if v, err := strconv.ParseFloat(field, 64); err == nil && math.Abs(v) < 1<<53 {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}

// index is that of the category which a field names, or NaN. known is false where that isn't because
// the field says that it is missing.
func (c *categories) index(field string) (at float32, known bool) {
	field = text.Clean(field)
	if i, ok := c.exact[field]; ok {
		return float32(i), true
	}
	if text.Missing(field) {
		return missing, true
	}
	if i, ok := c.alike[plain(field)]; ok && i >= 0 {
		return float32(i), true
	}
	return missing, false
}
