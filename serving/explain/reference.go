package explain

import (
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// Reference builds a reference row for [Options], the input against which attributions are measured. values holds
// either a single value for all elements or one value per element.
func (e *Explainer) Reference(values []float64) ([]serving.Tensor, error) {
	n, _ := e.Parts()
	if n == 0 {
		return nil, badRequest("the model takes text or variable-length rows: omit the reference")
	}
	if len(values) != 1 && len(values) != n {
		return nil, badRequest("the reference has %d values: want 1 or %d", len(values), n)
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

// filled returns a row of tensors with the names, types and shapes of the tensors in like. It calls value, in
// order, to get each element.
func filled(like []serving.Tensor, value func(t serving.Tensor, at int) float64) (row []serving.Tensor, err error) {
	for _, t := range like {
		t.Data = nil
		for at := range elements([]serving.Tensor{t}) {
			if t.Data, err = appendNumber(t.Data, value(t, at), t.Type); err != nil {
				return nil, badRequest("the reference of input %s: %w", t.Name, err)
			}
		}
		row = append(row, t)
	}
	return row, nil
}

// setReference sets the reference row against which attributions are measured, and computes the model's output for
// it. If given is nil, it builds a row of neutral values.
func (q *request) setReference(given []serving.Tensor) (err error) {
	like := q.row
	if isText(like) && q.texts != nil {
		like = []serving.Tensor{rowOf(q.model.Inputs[0])}
	}
	switch {
	case given == nil:
		q.reference, err = filled(like, q.neutralValue())
	case isText(q.row):
		err = badRequest("text is always compared with an empty text: omit the reference")
	case !slices.EqualFunc(given, like, func(a, b serving.Tensor) bool { return a.Type == b.Type && slices.Equal(a.Shape, b.Shape) }):
		err = badRequest("the reference must be one row with the same shape as the explained rows")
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

// neutralValue returns a function that gives the least informative value for each element:
//
//	a token or other integer          the padding token, or 0
//	a column in the baseline          its mean
//	any other table column            a missing value if the model accepts them; 0 if the table is sparse
//	a pixel or other tensor element   the median of all elements, which is an image's background
func (e *Explainer) neutralValue() func(t serving.Tensor, at int) float64 {
	known := make(map[string]*baseline.Distribution)
	means := make(map[int]float64)                        // column means; available even if there are too many columns for a distribution each
	for i, d := range slices.Backward(e.model.Baseline) { // inputs come first and override outputs of the same name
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
		case e.texts != nil, !numeric.IsFloat(t.Type) && t.Type != serving.UINT8, table != nil && table.Sparse:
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
