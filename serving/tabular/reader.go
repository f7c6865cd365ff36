// Package tabular (implementation detail) converts table rows to the input of a model that was trained on tabular data.
// It matches columns by name, and parses numbers, categories and missing values in the same way as training. Start with
// [For].
package tabular

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// A Reader parses table rows into the input of one tabular model. It is safe for concurrent use.
type Reader struct {
	// Say, if not nil, is called with a warning when a request has a category that was not seen in training. It is
	// called at most once per column.
	Say func(warning string)

	input      serving.Spec
	about      bundle.Preprocessing
	exact      map[string]int // column index by name
	folded     map[string]int // column index by text.Fold of the name; -1 if ambiguous
	categories map[int]*text.Categories
	formats    map[int]text.Format // for columns that don't hold plain numbers
	warned     sync.Map            // columns that Say was already called for

	percentages bool // some column holds percentages
}

// For returns a Reader for a model, or nil if its bundle does not describe a tabular model.
func For(p *bundle.Preprocessing, inputs []serving.Spec) *Reader {
	if p == nil || p.Table == nil || len(inputs) != 1 {
		return nil
	}
	in := inputs[0]
	if in.Type != serving.FP32 || len(in.Shape) != 2 || !in.Batched() || in.Row() != p.Width() || in.Row() < 1 {
		return nil
	}
	r := &Reader{input: in, about: *p, categories: make(map[int]*text.Categories), formats: make(map[int]text.Format)}
	for c, name := range p.Columns {
		if list, ok := p.Table.Categories[name]; ok && name == p.Table.Target { // a column of labels
			r.categories[c] = text.NewClasses(list)
		} else if ok {
			r.categories[c] = text.NewCategories(list)
		} else if f := (text.Format{Kind: text.Kind(p.Table.Kinds[name]), Spelling: text.Spelling(p.Table.Spellings[name])}); f != (text.Format{}) {
			r.formats[c], r.percentages = f, r.percentages || text.Percentage(f.Unit)
		}
	}
	r.index()
	return r
}

func (r *Reader) index() {
	r.exact, r.folded = make(map[string]int), make(map[string]int)
	for c, name := range r.about.Columns {
		r.exact[name] = c
		enter(r.folded, text.Fold(name), c)
	}
}

// enter records a column's index (at) under key. If the key is already present, it records -1 instead, because the
// key is ambiguous.
func enter(places map[string]int, key string, at int) {
	if _, taken := places[key]; taken {
		at = -1
	}
	places[key] = at
}

// Rename replaces the column names, which are given in the model's order. Call it before reading any rows.
func (r *Reader) Rename(names []string) error {
	if len(names) != r.Width() {
		return fmt.Errorf("--columns names %d columns, the model takes %d", len(names), r.Width())
	}
	table := *r.about.Table
	table.Numbered = nil
	r.about.Columns, r.about.Table = names, &table
	r.index()
	if len(r.exact) < len(names) {
		return fmt.Errorf("--columns names a column twice: want %d different ones", len(names))
	}
	return nil
}

// Width returns the number of columns that the model takes.
func (r *Reader) Width() int { return r.input.Row() }

// Name returns the name of the column at an index in the model's input.
func (r *Reader) Name(column int) string { return r.about.Column(column) }

// Categorical reports whether a column is categorical.
func (r *Reader) Categorical(column int) bool { return r.categories[column] != nil }

// Kind returns a column's kind, such as "date" or "boolean" (see bundle.Table.Kinds), or "" for plain numbers.
func (r *Reader) Kind(column int) string { return string(r.formats[column].Kind) }

// Unit returns a column's unit, such as $ or s, or "" if the training data had none.
func (r *Reader) Unit(column int) string { return r.formats[column].Unit }

// Sparse reports whether the model takes sparse rows, in which an omitted column means 0 rather than a missing
// value.
func (r *Reader) Sparse() bool { return r.about.Table.Sparse }

// Labels returns a classifier's class names.
func (r *Reader) Labels() []string { return r.about.Labels }

// Target returns the column that the model predicts, if any.
func (r *Reader) Target() string { return r.about.Table.Target }

// batchCells is the maximum number of float32 cells in a batch, which limits the batch's input to 16 MiB.
const batchCells = 4 << 20

// Batch returns the number of rows per batch: the given maximum, or fewer if the model has so many columns that a
// batch would exceed 16 MiB.
func (r *Reader) Batch(most int) int {
	fit := max(batchCells/r.Width(), 1)
	return min(most, 1<<(bits.Len(uint(fit))-1)) // engines pad a batch to a power of two
}

// column returns a column's index in the model's input, or -1. exact is false if the name differs in case, spaces
// or underscores.
func (r *Reader) column(name string) (at int, exact bool) {
	if n := r.about.Table.Numbered; n != nil {
		digits, ok := strings.CutPrefix(name, n.Prefix)
		number, err := strconv.Atoi(digits)
		if !ok || err != nil || number < n.From || number-n.From >= n.Count {
			return -1, false
		}
		return number - n.From, digits == strconv.Itoa(number)
	}
	if at, ok := r.exact[name]; ok {
		return at, true
	}
	if at, ok := r.folded[text.Fold(name)]; ok {
		return at, false
	}
	return -1, false
}

// Match returns the index of the model column for each name in a header, or -1 for a name that matches none.
func (r *Reader) Match(names []string) ([]int, error) {
	columns, by := make([]int, len(names)), make(map[int]int, len(names))
	for _, exactly := range []bool{true, false} {
		for k, name := range names {
			c, exact := r.column(name)
			if exact != exactly {
				continue
			}
			columns[k] = c
			other, taken := by[c]
			switch {
			case c < 0:
			case !taken:
				by[c] = k
			case !exact && names[other] == r.Name(c):
				columns[k] = -1
			default:
				return nil, fmt.Errorf("has the column %q twice, as %q and %q: remove one", r.Name(c), names[other], name)
			}
		}
	}
	return columns, nil
}

// Find is like Match but requires the header to have all of the model's columns. For a sparse model, one column is
// enough.
func (r *Reader) Find(names []string) ([]int, error) {
	columns, err := r.Match(names)
	if err != nil {
		return nil, err
	}
	return columns, r.lacks(columns)
}

// lacks returns an *AbsentError that lists the model's columns whose indexes are not in found, or nil if there are
// none. For a sparse model, one column in found is enough.
func (r *Reader) lacks(found []int) error {
	there := make(map[int]bool, len(found))
	for _, c := range found {
		if c >= 0 {
			there[c] = true
		}
	}
	absent := r.Width() - len(there)
	if absent == 0 || len(there) > 0 && r.about.Table.Sparse {
		return nil
	}
	const told = 5
	var names []string
	for c := 0; len(names) < min(absent, told); c++ {
		if !there[c] {
			names = append(names, strconv.Quote(r.Name(c)))
		}
	}
	list := strings.Join(names, ", ")
	if absent > told {
		list += fmt.Sprintf(" and %d more", absent-told)
	}
	return &AbsentError{list, absent}
}

// An AbsentError reports columns that the model requires but the rows lack.
type AbsentError struct {
	names string
	count int
}

// Error lists the missing columns.
func (e *AbsentError) Error() string {
	if e.count == 1 {
		return fmt.Sprintf("has no column %s, which the model was trained with", e.names)
	}
	return fmt.Sprintf("has no columns %s, which the model was trained with", e.names)
}
