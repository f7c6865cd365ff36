// Package tabular makes the input of a model that was learnt from a table: it finds columns by their
// names, and reads numbers, categories and missing values as training did.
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

// Reader reads the rows of one model. It is safe for concurrent use.
type Reader struct {
	// Say is told once for each column that a request had a category which training never saw. It
	// may be nil.
	Say func(warning string)

	input      serving.Spec
	about      bundle.Preprocessing
	exact      map[string]int // columns by their names
	folded     map[string]int // by text.Fold of them; -1 where several have one
	categories map[int]*text.Categories
	formats    map[int]text.Format // of the columns that don't hold plain numbers
	said       sync.Map            // of columns

	percentages bool // some column holds them
}

// For is the reader of a model whose bundle says that it was learnt from a table; nil for any other.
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

// enter notes what a key stands for, or -1 if it stands for something else already.
func enter(places map[string]int, key string, at int) {
	if _, taken := places[key]; taken {
		at = -1
	}
	places[key] = at
}

// Rename has the columns called otherwise, in the model's order. Call it before anything is read.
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

// Width is the number of columns.
func (r *Reader) Width() int { return r.input.Row() }

// Name is that of a column, by its place in the model's input.
func (r *Reader) Name(column int) string { return r.about.Column(column) }

// Categorical says whether a column holds categories.
func (r *Reader) Categorical(column int) bool { return r.categories[column] != nil }

// Kind is what a column's numbers stand for, as bundle.Table names it; empty for plain ones.
func (r *Reader) Kind(column int) string { return string(r.formats[column].Kind) }

// Unit is what a column's numbers are in, such as $ or s; empty if training's had no unit.
func (r *Reader) Unit(column int) string { return r.formats[column].Unit }

// Sparse says whether a column that a row doesn't name is 0.
func (r *Reader) Sparse() bool { return r.about.Table.Sparse }

// Labels are the names of a classifier's classes.
func (r *Reader) Labels() []string { return r.about.Labels }

// Target is the column whose value the model answers, if any.
func (r *Reader) Target() string { return r.about.Table.Target }

// batchCells bounds the input of a batch to 16 MiB.
const batchCells = 4 << 20

// Batch is how many rows go through the model at once: so many, or fewer where they are wide.
func (r *Reader) Batch(most int) int {
	fit := max(batchCells/r.Width(), 1)
	return min(most, 1<<(bits.Len(uint(fit))-1)) // engines fill a batch up to a power of two
}

// column is the place of a column in the model's input, or -1. It is inexact where the name differs in
// case, spaces or underscores.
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

// Match is, for each name of a header, the model's column that it is, or -1.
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

// Find is Match for a header that must have all columns. Of a sparse model one is enough.
func (r *Reader) Find(names []string) ([]int, error) {
	columns, err := r.Match(names)
	if err != nil {
		return nil, err
	}
	return columns, r.lacks(columns)
}

// lacks names the model's columns that are not among those found.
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

// AbsentError names columns that the model takes and the rows don't have.
type AbsentError struct {
	names string
	count int
}

// Error names them.
func (e *AbsentError) Error() string {
	if e.count == 1 {
		return fmt.Sprintf("has no column %s, which the model was trained with", e.names)
	}
	return fmt.Sprintf("has no columns %s, which the model was trained with", e.names)
}
