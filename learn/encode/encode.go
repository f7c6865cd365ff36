// Package encode preprocesses the columns of a table for a learner: feature selection, imputation, scaling, and
// one-hot, hash or target encoding of categorical columns. [Fit] returns an [Encoder]. Saved in a bundle, the
// Encoder applies the same preprocessing to new rows.
//
// Target encoding is out of fold and follows Micci-Barreca ("A preprocessing scheme for high-cardinality
// categorical attributes", 2001). Hashing follows Weinberger et al. ("Feature hashing for large scale multitask
// learning", 2009), with separate buckets for each column.
//
// Each statistic takes one pass of exact sums and one session step, so an Encoder is bit-identical on any number of
// ranks.
package encode

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// An Encoder is a fitted transformation of a table's columns. It preserves their order. It implements learn.Model
// and is identical on all ranks.
type Encoder struct {
	options Options
	name    string         // uniquely identifies the encoder
	fitted  string         // the ID of the training table
	from    []table.Column // columns of the training table
	rules   []rule         // one per input column
	scores  []float64      // selection score per input column; nil without feature selection
	width   int            // number of output columns
	centred bool           // scaling subtracts the mean, so zeros are not preserved
	sparse  bool           // the output table is sparse
}

// rule describes how one input column is transformed.
type rule struct {
	first, width int // range of output columns; empty if the column is dropped

	// A numeric value x, or the index of a category with method Keep, becomes (x − offset)·factor.
	fill, offset, factor float32 // fill replaces a missing x

	*coding // nil for numeric columns and for method Keep
}

// coding maps a categorical column to its output columns, by one-hot, hash or target encoding. Its lookup tables
// have one entry per level. There is a level for each category, in order, and a last one for missing values.
type coding struct {
	names []string // output column names
	slots []int32  // for OneHot and Hash: per level, the output column that is 1, or -1
	// For Target: the output values per level. There is one slice per fold, followed by one computed from all rows.
	means [][]float32
}

// columnBytes is the memory that Apply needs for the description and the statistics of an output column.
const columnBytes = 320

// Fit computes the statistics of table t that the preprocessing options o require, and returns the fitted Encoder.
// Means, variances and feature selection scores use the row weights. All ranks must call it together.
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
	f := &fitter{s: s, t: t, options: o, name: e.name}
	if err := f.measure(); err != nil {
		return nil, err
	}
	if e.scores, err = f.scores(); err != nil {
		return nil, err
	}
	e.rules = make([]rule, len(e.from))
	stored := 0 // upper bound on the nonzero values in an output row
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
		return nil, worker.BadInput(fmt.Errorf("none of %d columns is left after preprocessing: "+
			"use columns that are not constant, or turn off feature selection", len(e.from)))
	}
	e.sparse = t.Sparse() || e.width > max(64, 4*stored)
	if t.Sparse() { // even a tiny table may have millions of columns
		if _, err := memory.Check(s, memory.Need{
			What: fmt.Sprintf("preprocessing %d columns", e.width), Bytes: int64(e.width) * columnBytes,
			Advice: "use fewer columns, or renumber them",
		}); err != nil {
			return nil, err
		}
	}
	return e, nil
}

func (f *fitter) rule(c int) (r rule, err error) {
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

func (f *fitter) number(c int, r rule) rule {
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

// Link returns learn.None, because the encoder outputs features.
func (e *Encoder) Link() learn.Link { return learn.None }

// Metrics returns "encoded_columns", the number of output columns.
func (e *Encoder) Metrics() map[string]float64 {
	return map[string]float64{"encoded_columns": float64(e.width)}
}

// Scores returns the Options.Select score of each column of the training table, or nil without feature selection.
func (e *Encoder) Scores() []float64 { return slices.Clone(e.scores) }
