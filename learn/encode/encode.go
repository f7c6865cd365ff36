// Package encode prepares the columns of a table for a learner: it selects, imputes and scales
// them, and turns categories into numbers. Saved in a bundle, an Encoder does the same to new rows.
//
// Target encoding is that of Micci-Barreca ("A preprocessing scheme for high-cardinality
// categorical attributes", 2001), out of fold. Hashing follows Weinberger et al. ("Feature
// hashing for large scale multitask learning", 2009), with buckets of its own for each column.
//
// Each statistic is one pass of exact sums and one step of the session. So an Encoder has the
// same bits on any number of ranks.
package encode

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Encoder makes new columns of a table's, in their order. It is a learn.Model, and alike on all ranks.
type Encoder struct {
	options Options
	name    string         // tells it from all other encoders
	fitted  string         // the ID of the training table
	from    []table.Column // of that table
	rules   []rule         // for each of them
	scores  []float64      // for each of them; nil without a selection
	width   int            // the number of new columns
	centred bool           // zeros don't stay zeros
	sparse  bool           // the new table is
}

// rule says what becomes of one column.
type rule struct {
	first, width int // its new columns; none if it is dropped

	// A number x becomes (x − offset)·factor, and so does a category that is kept.
	fill, offset, factor float32 // fill stands for a missing x

	*coding // nil for those
}

// coding turns categories into numbers. A cell's level is its category's index, or their number if it is missing.
type coding struct {
	names []string // of the new columns
	slots []int32  // OneHot and Hash: for each level the new column that is 1, or -1
	// Target: the new columns' values for each level. Each fold has its own, and the last are those of all rows.
	means [][]float32
}

// Fit finds the statistics that o needs of t. Means, variances and scores heed the rows' weights.
// It is collective.
func Fit(s *worker.Session, t *table.Table, o Options) (*Encoder, error) {
	err := o.Check()
	if err == nil {
		err = o.fits(t)
	}
	if err != nil {
		return nil, worker.BadInput(err)
	}
	o = o.filled()
	digest := sha256.Sum256(fmt.Appendf(nil, "%s %#v", t.ID(), o))
	e := &Encoder{options: o, name: fmt.Sprintf("encode-%x", digest[:8]), fitted: t.ID(), from: t.Columns(), centred: o.Scale && !t.Sparse()}
	f := &fitting{s: s, t: t, options: o, name: e.name}
	if err := f.measure(); err != nil {
		return nil, err
	}
	if e.scores, err = f.scores(); err != nil {
		return nil, err
	}
	e.rules = make([]rule, len(e.from))
	stored := 0 // values of a new row that may differ from 0
	for _, c := range best(e.scores, len(e.from), o.Best) {
		r, err := f.rule(c)
		if err != nil {
			return nil, err
		}
		r.first, e.width = e.width, e.width+r.width
		e.rules[c] = r
		stored += r.width
		if r.coding != nil && r.slots != nil {
			stored -= max(r.width-1, 0)
		}
	}
	if e.width == 0 {
		return nil, worker.BadInput(fmt.Errorf("none of %d columns is left after preparation: give the table columns that vary, or select none", len(e.from)))
	}
	e.sparse = t.Sparse() || e.width > max(64, 4*stored)
	return e, nil
}

func (f *fitting) rule(c int) (r rule, err error) {
	column := f.t.Columns()[c]
	r = rule{width: 1, fill: float32(math.NaN()), factor: 1}
	switch f.options.method(column) {
	case Keep:
		return r, nil
	case OneHot:
		r.coding = oneHot(column, f.rows[c], f.options.LeastRows, f.options.Width)
	case Hash:
		r.coding = hashed(column, f.rows[c], f.options.Width)
	case Target:
		if r.coding, err = f.byTarget(c); err != nil {
			return r, err
		}
	default:
		return f.number(c, r), nil
	}
	r.width = len(r.names)
	return r, nil
}

func (f *fitting) number(c int, r rule) rule {
	column, m := f.t.Columns()[c], f.moments[c]
	if f.options.Impute {
		r.fill = float32(m.mean)
	}
	if !f.options.Scale {
		return r
	}
	spread := float64(max(-column.Min, column.Max))
	if !f.t.Sparse() {
		r.offset, spread = float32(m.mean), math.Sqrt(m.variance)
	}
	if spread > 0 {
		r.factor = float32(min(1/spread, math.MaxFloat32))
	}
	return r
}

// Link is learn.None: the output is columns.
func (e *Encoder) Link() learn.Link { return learn.None }

// Metrics has "encoded_columns", the number of new columns.
func (e *Encoder) Metrics() map[string]float64 {
	return map[string]float64{"encoded_columns": float64(e.width)}
}

// Scores has the score by Options.Select of each column of the training table, or is nil without one.
func (e *Encoder) Scores() []float64 { return slices.Clone(e.scores) }
