package rowinput

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// inputColumn returns the column that is named after a model input: x for an input with one element per row, and
// otherwise x.3 or x[3]. The result is -1 for other names, and excess for an element beyond the input's last.
func (r *Reader) inputColumn(name string) (at int, exact bool) {
	if k := text.Find(r.keys, name); k >= 0 && r.width(k) == 1 {
		return r.starts[k], r.keys[k] == name
	}
	list, i, bracket := cutIndex(name)
	k := text.Find(r.keys, list)
	switch {
	case i < 0 || k < 0 || !bracket && r.width(k) == 1 || i > 0 && variable(r.inputs[k]):
		return -1, false
	case i >= r.width(k):
		return excess, false
	}
	return r.starts[k] + i, r.keys[k] == list
}

// cutIndex splits a name such as x[3] or x.3. i is -1 if the name has no index.
func cutIndex(name string) (list string, i int, bracket bool) {
	name, bracket = strings.CutSuffix(name, "]")
	at := strings.LastIndexAny(name, "[.")
	i, err := strconv.Atoi(name[at+1:])
	if at < 0 || err != nil || i < 0 || bracket != (name[at] == '[') {
		return "", -1, false
	}
	return name[:at], i, bracket
}

// Counted reports whether column names are just consecutive numbers from 0 or 1, as some tools write them.
func Counted(names []string) bool {
	from0, from1 := true, true
	for i, name := range names {
		from0, from1 = from0 && name == strconv.Itoa(i), from1 && name == strconv.Itoa(i+1)
	}
	return from0 || from1
}

// features returns names without those in skip, and without the index columns that pandas and R write.
func features(names, skip []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return name == "" || strings.HasPrefix(name, "Unnamed: 0") || strings.HasPrefix(name, "__index_level_") || text.Find(skip, name) >= 0
	})
}

// A WidthError reports a table whose number of columns differs from the row size of the model's only input.
type WidthError struct {
	Columns int
	input   serving.Spec
	skipped int
}

// Error describes the mismatch.
func (e *WidthError) Error() string {
	besides := ""
	if e.skipped > 0 {
		besides = " besides its index, label and kept columns"
	}
	return fmt.Sprintf("has %d columns%s, a row of the model's input %s has %d values", e.Columns, besides, e.input.Name, e.input.Row())
}

// Named reports whether r finds its columns in a table with the given header by name, as opposed to by position.
func Named(r *Reader, names []string) bool {
	return !r.plain || r.renamed || slices.ContainsFunc(names, func(name string) bool {
		c, _ := r.column(name)
		return c != -1
	})
}

// Bind is like [Reader.Find], but if the header names none of the model's columns, it takes them by position and
// renames r's columns accordingly. Index columns and those in skip have no position.
func Bind(r *Reader, names, skip []string) ([]int, error) {
	if Named(r, names) {
		columns, err := r.Find(names)
		for k, key := range r.keys {
			if err != nil && r.renamed && r.width(k) > 1 && text.Find(names, key) >= 0 {
				return nil, fmt.Errorf("has one value per row in column %q, and the model's input %s takes %d", key, r.inputs[k].Name, r.width(k))
			}
		}
		return columns, err
	}
	rest := features(names, skip)
	list, _, _ := strings.Cut(strings.Join(rest, "\n"), "[0]")
	other := func(name string) bool { return !strings.HasPrefix(name, list+"[") }
	switch {
	case len(r.about.Columns) > 0 && !Counted(rest):
		return nil, fmt.Errorf("has none of the columns that the model was trained with, %q …", r.Name(0))
	case len(r.inputs) > 1:
		return nil, fmt.Errorf("has no columns %s … named after the model's inputs", r.Name(0))
	case len(rest) > 0 && !slices.ContainsFunc(rest, other):
		rest = []string{list}
	case variable(r.input):
		return nil, fmt.Errorf("has no list column: %w", variableError(r.input))
	case len(rest) != r.Width():
		return nil, &WidthError{len(rest), r.input, len(names) - len(rest)}
	}
	if r.Rename(rest) != nil {
		return nil, errors.New("has two columns with the same name")
	}
	return r.Find(names)
}

// BindKeys is like [Bind] for rows that are JSON objects, given the first. It returns the keys that it takes by
// position, if any. If there are too many keys, those whose values don't have the input's type are left out. certain
// is false if the result depends on that, or on the order of the keys although ordered is false.
func BindKeys(r *Reader, first []byte, skip []string, ordered bool) (keys []string, certain bool, err error) {
	var all, typed []string
	d := json.NewDecoder(bytes.NewReader(first))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return nil, true, nil
	}
	lists := 0
	for d.More() {
		key, err := d.Token()
		var value json.RawMessage
		if err != nil || d.Decode(&value) != nil {
			return nil, true, nil // reading the row reports the error
		}
		name := key.(string)
		if _, nested := r.nested(name); nested || value[0] == '[' && text.Find(r.keys, name) >= 0 {
			return nil, true, nil
		}
		all = append(all, name)
		if len(features([]string{name}, skip)) > 0 && value[0] != 'n' && value[0] != '{' && (value[0] == '"') == (r.input.Type == serving.BYTES) {
			typed = append(typed, name)
			lists += bytes.Count(value[:1], []byte("["))
		}
	}
	if Named(r, all) {
		return nil, true, nil
	}
	keys = features(all, skip)
	certain = len(keys) == 1 || ordered && len(keys) == r.Width()
	if len(keys) != r.Width() || lists > 0 {
		keys = typed
	}
	fits := lists == 0 && len(keys) == r.Width() || lists == 1 && len(keys) == 1
	if !fits || len(r.inputs) > 1 || len(r.about.Columns) > 0 && !Counted(keys) || r.Rename(keys) != nil {
		return nil, false, fmt.Errorf("has no %s: the row has %.40q", r.absentName(0), all[:min(len(all), 20)])
	}
	return keys, certain, nil
}

// Assumed returns the names that [Bind] or [BindKeys] took by position, if their order matters and is not evident.
func Assumed(r *Reader) []string {
	if !r.renamed || Counted(r.about.Columns) {
		return nil
	}
	return r.about.Columns
}
