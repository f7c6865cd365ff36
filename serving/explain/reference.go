package explain

import (
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
)

// Reference makes a reference row of one number for all its elements, or of one for each.
func (e *Explainer) Reference(values []float64) ([]serving.Tensor, error) {
	n, _ := e.Parts()
	if n == 0 {
		return nil, refuse("the model takes texts, or rows of any length: leave out the reference")
	}
	if len(values) != 1 && len(values) != n {
		return nil, refuse("the reference has %d numbers: want 1, or %d", len(values), n)
	}
	var row []serving.Tensor
	for _, s := range e.model.Inputs {
		row = append(row, rowOf(s))
	}
	at := -1
	return filled(row, func(serving.Tensor, int) float64 {
		at++
		return values[at%len(values)]
	})
}

// filled is a row of the same shapes with other numbers, which are asked for in order.
func filled(like []serving.Tensor, value func(t serving.Tensor, at int) float64) (row []serving.Tensor, err error) {
	for _, t := range like {
		t.Data = nil
		for at := range elements([]serving.Tensor{t}) {
			if t.Data, err = appendNumber(t.Data, value(t, at), t.Type); err != nil {
				return nil, refuse("the reference of input %s: %w", t.Name, err)
			}
		}
		row = append(row, t)
	}
	return row, nil
}

// compare settles the reference row, and its value.
func (q *question) compare(given []serving.Tensor) (err error) {
	like := q.row
	if isText(like) && q.texts != nil {
		like = []serving.Tensor{rowOf(q.model.Inputs[0])}
	}
	switch {
	case given == nil:
		q.reference, err = filled(like, q.usual())
	case isText(q.row):
		err = refuse("a text is compared with an empty one: leave out the reference")
	case !slices.EqualFunc(given, like, func(a, b serving.Tensor) bool { return a.Type == b.Type && slices.Equal(a.Shape, b.Shape) }):
		err = refuse("the reference must be one row, of the shape of those that are explained")
	default:
		q.reference = given
	}
	if err != nil {
		return err
	}
	base, err := q.values(q.reference)
	if err == nil {
		q.found.Base = base[0]
	}
	return err
}

// usual gives the number that says least about a row:
//
//	a token, or another whole number    padding, or 0
//	a column that the baseline has      its mean
//	another column of a table           a missing value if the model takes those; 0 if the table is sparse
//	a pixel, or one of many numbers     the median of all, which is a picture's background
func (e *Explainer) usual() func(t serving.Tensor, at int) float64 {
	known := make(map[string]*baseline.Distribution)
	means := make(map[int]float64)                        // of a table's columns, also where they are too many for a distribution each
	for i, d := range slices.Backward(e.model.Baseline) { // inputs come first, and win over outputs of their names
		known[d.Name] = &e.model.Baseline[i]
		for _, c := range d.Columns {
			if !c.Output && c.Of == baseline.Number {
				means[c.At] = c.Mean
			}
		}
	}
	table := e.about.Table
	return func(t serving.Tensor, at int) float64 {
		switch {
		case e.about.Tokenizer != nil:
			return float64(e.about.Tokenizer.Pad)
		case e.texts != nil, !fractional(t.Type) && t.Type != serving.UINT8, table != nil && table.Sparse:
			return 0
		case table != nil && e.Named():
			name := e.about.Column(at)
			_, categorical := table.Categories[name]
			switch mean, measured := means[at]; {
			case categorical:
				return math.NaN()
			case measured:
				return mean
			case known[name] != nil:
				return known[name].Mean
			case !table.Complete:
				return math.NaN()
			}
			return 0
		}
		if d := known[t.Name+"."+strconv.Itoa(at)]; d != nil {
			return d.Mean
		}
		switch d := known[t.Name]; {
		case d == nil:
			return 0
		case elements([]serving.Tensor{t}) == 1:
			return d.Mean
		default:
			return d.Quantiles.Median
		}
	}
}
