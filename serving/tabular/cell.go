package tabular

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// number is what a field says in a column of numbers, or of a kind that bundle.Table names. It is NaN
// where it is missing. commas says that the input has decimal commas.
func number(field, kind string, commas bool) (float32, error) {
	v, mark, ok := read(field, kind)
	switch {
	case ok && mark == text.CommaOrThousands && !commas:
		return 0, fmt.Errorf("%.40q may be thousands or a fraction: write it without a comma", field)
	case ok && math.IsInf(float64(v), 0):
		return 0, fmt.Errorf("%.40q is no number that float32 has: correct it, or leave it empty", field)
	case ok:
		return v, nil
	}
	if field = text.Clean(field); text.Missing(field) || field == "NaT" {
		return missing, nil
	}
	example := map[string]string{"date": "2024-01-31", "time": "2024-01-31 18:30", "boolean": "true"}[kind]
	return 0, fmt.Errorf("%.40q is no %s: the model takes one like %s here, or an empty cell", field, cmp.Or(kind, "number"), cmp.Or(example, "1.5"))
}

// read is the number that a field spells. A plain number is no date, because it may count anything.
func read(field, kind string) (v float32, mark text.Mark, ok bool) {
	switch kind {
	case "date":
		seconds, _, ok := text.Moment(field)
		return float32(seconds / (24 * 60 * 60)), 0, ok
	case "time":
		seconds, _, ok := text.Moment(field)
		return float32(seconds), 0, ok
	case "boolean":
		if is, ok := text.Boolean(field); is {
			return 1, 0, true
		} else if ok {
			return 0, 0, true
		}
		v, _, ok = text.Float(field)
		return v, 0, ok && (v == 0 || v == 1)
	}
	return text.Float(field)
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
	if _, ok := text.Boolean(field); ok {
		return strings.ToLower(field)
	}
	if v, err := strconv.ParseFloat(field, 64); err == nil && math.Abs(v) < 1<<53 && !strings.ContainsAny(field, "_xXeE") {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}

// index is that of the category which a field names, or NaN. known is false where that isn't because
// the field says that it is missing.
func (c *categories) index(field string) (at float32, known bool) {
	field = strings.ToValidUTF8(text.Clean(field), "\ufffd")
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
