// Package rowinput converts rows to a model's input tensors, for every model, file format and request route.
//
// A row's columns are the elements of the model's inputs, one input after another. The formats set them by cell
// ([Rows.Text], [Rows.Number]) or by whole input ([SetArray]), and the [Reader] decides what a cell means. A Reader
// from [ForTable] parses cells as gorun learn did in training. A plain Reader, from [New], parses them as the element
// types of the inputs.
//
// Package tabular publishes Reader and Rows and must not gain names, so operations are added as functions, not methods.
package rowinput

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// A Reader parses table rows into the inputs of one model. It is safe for concurrent use once its columns are named.
type Reader struct {
	// Say, if not nil, is called with a warning when a request has a category that was not seen in training. It is
	// called at most once per column.
	Say func(warning string)

	inputs     []serving.Spec
	input      serving.Spec // inputs[0]
	starts     []int        // first column of each input, then the number of columns
	plain      bool         // the model is not from gorun learn
	options    Options
	keys       []string // for a plain Reader, the name of each input in the rows
	renamed    bool
	indexed    sync.Once
	lists      map[string]int // number of columns in each list or object, by text.Fold of its name
	about      bundle.Preprocessing
	exact      map[string]int // column index by name
	folded     map[string]int // column index by text.Fold of the name; -1 if ambiguous
	categories map[int]*text.Categories
	formats    map[int]text.Format // for columns that don't hold plain numbers
	warned     sync.Map            // columns that Say was already called for

	percentages bool // some column holds percentages
}

// Options configures a plain Reader.
type Options struct {
	Columns  []string // names of the columns, if the bundle has them
	Missing  []string // replacements for missing numbers: one for all columns, or one per column
	Complete bool     // a missing number without a replacement is an error instead of NaN
	Remedy   string   // appended to that error
}

// New returns a plain Reader. An input with variable-length rows counts as one column.
func New(inputs []serving.Spec, o Options) (*Reader, error) {
	r := &Reader{inputs: inputs, starts: []int{0}, plain: true, options: o, about: bundle.Preprocessing{Table: &bundle.Table{}}}
	if len(inputs) == 0 {
		return nil, errors.New("the model has no inputs")
	}
	for _, s := range inputs {
		if len(s.Shape) == 0 {
			return nil, fmt.Errorf("input %s is a scalar and has no rows: use the Open Inference Protocol", s.Name)
		}
		width := 1
		if !variable(s) {
			width = s.Row()
		}
		r.keys, r.starts = append(r.keys, s.Name), append(r.starts, r.Width()+width)
	}
	if r.input = inputs[0]; len(o.Columns) == r.Width() {
		r.about.Columns = o.Columns
	}
	return r, nil
}

// ForTable returns a Reader for a model, or nil if its bundle does not describe a tabular model.
func ForTable(p *bundle.Preprocessing, inputs []serving.Spec) *Reader {
	if p == nil || p.Table == nil || len(inputs) != 1 {
		return nil
	}
	in := inputs[0]
	if in.Type != serving.FP32 || len(in.Shape) != 2 || !in.Batched() || in.Row() != p.Width() || in.Row() < 1 {
		return nil
	}
	r := &Reader{inputs: inputs, input: in, starts: []int{0, in.Row()}, about: *p}
	r.categories, r.formats = make(map[int]*text.Categories), make(map[int]text.Format)
	for c, name := range p.Columns {
		if list, ok := p.Table.Categories[name]; ok && name == p.Table.Target { // a column of labels
			r.categories[c] = text.NewClasses(list)
		} else if ok {
			r.categories[c] = text.NewCategories(list)
		} else if f := (text.Format{Kind: text.Kind(p.Table.Kinds[name]), Spelling: text.Spelling(p.Table.Spellings[name])}); f != (text.Format{}) {
			r.formats[c], r.percentages = f, r.percentages || text.Percentage(f.Unit)
		}
	}
	return r
}

func (r *Reader) index() {
	r.exact, r.folded, r.lists = make(map[string]int), make(map[string]int), make(map[string]int)
	for c, name := range r.about.Columns {
		r.exact[name] = c
		name = text.Fold(name)
		enter(r.folded, name, c)
		for i := range len(name) {
			if name[i] == '[' || name[i] == '.' {
				r.lists[name[:i]]++
			}
		}
	}
}

// nested returns the number of columns that are elements or members of name, such as name[0] or name.inner.
func (r *Reader) nested(name string) (columns int, ok bool) {
	r.indexed.Do(r.index)
	columns, ok = r.lists[text.Fold(name)]
	return columns, ok
}

// enter records a column's index (at) under key. If the key is already present, it records -1 instead, because the
// key is ambiguous.
func enter(places map[string]int, key string, at int) {
	if _, taken := places[key]; taken {
		at = -1
	}
	places[key] = at
}

// Rename replaces the column names, which are given in the model's order. For a model that is not from gorun learn,
// there may instead be one name per input. Call it before reading any rows.
func (r *Reader) Rename(names []string) error {
	table := *r.about.Table
	table.Numbered = nil
	switch {
	case len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names):
		return fmt.Errorf("--columns names a column twice: want %d different ones", len(names))
	case r.plain && len(names) == len(r.inputs):
		r.keys, r.about.Columns = names, nil
	case len(names) == r.Width():
		r.keys, r.about.Columns = nil, names
	default:
		return fmt.Errorf("--columns names %d columns, the model takes %d", len(names), r.Width())
	}
	r.about.Table, r.renamed = &table, true
	r.index()
	return nil
}

// Width returns the number of columns that the model takes.
func (r *Reader) Width() int { return r.starts[len(r.starts)-1] }

// width returns the number of columns of input k.
func (r *Reader) width(k int) int { return r.starts[k+1] - r.starts[k] }

// locate returns the input that a column belongs to, and the column's index among that input's.
func (r *Reader) locate(column int) (k, at int) {
	if len(r.inputs) > 1 {
		k, _ = slices.BinarySearch(r.starts[1:], column+1)
	}
	return k, column - r.starts[k]
}

// InputOf returns the index and spec of the input that a column belongs to, and the input's columns [from, to).
func InputOf(r *Reader, column int) (k int, s serving.Spec, from, to int) {
	k, _ = r.locate(column)
	return k, r.inputs[k], r.starts[k], r.starts[k+1]
}

// Name returns the name of the column at an index in the model's input.
func (r *Reader) Name(column int) string {
	k, at := r.locate(column)
	switch {
	case !r.plain || len(r.about.Columns) > 0:
		return r.about.Column(column)
	case r.width(k) == 1:
		return r.keys[k]
	}
	return r.keys[k] + "." + strconv.Itoa(at)
}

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

// excess is the result of column for an element beyond the end of a list that the model takes.
const excess = -2

// column returns a column's index in the model's input, excess or -1. exact is false if the name differs in case, spaces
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
	r.indexed.Do(r.index)
	if at, ok := r.exact[name]; ok {
		return at, true
	}
	if at, ok := r.folded[text.Fold(name)]; ok {
		return at, false
	}
	if list, i, bracket := cutIndex(name); bracket && name != r.Target() && !r.renamed {
		_, last := r.folded[text.Fold(list)+"["+strconv.Itoa(i-1)+"]"]
		if n, _ := r.nested(list); last && n == i {
			return excess, false
		}
	}
	return r.inputColumn(name)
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
			case c == excess:
				list, _, _ := cutIndex(name)
				return nil, fmt.Errorf("has %q, so its list %q is longer than the model's: give one of the model's length", name, list)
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
	return &AbsentError{list, absent, r.plain && (len(r.about.Columns) == 0 || r.renamed)}
}

// An AbsentError reports columns that the model requires but the rows lack.
type AbsentError struct {
	names string
	count int
	plain bool // the names are not those of a training table
}

// Error lists the missing columns.
func (e *AbsentError) Error() string {
	noun, why := "column", ", which the model was trained with"
	if e.count > 1 {
		noun = "columns"
	}
	if e.plain {
		why = ""
	}
	return fmt.Sprintf("has no %s %s%s", noun, e.names, why)
}
