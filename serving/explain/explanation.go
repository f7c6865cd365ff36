package explain

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
)

// An Explanation attributes one output value to the features of a row:
//
//	Value = Base + the sum of Attributions + Gap
type Explanation struct {
	Method Method
	Output string // name of the model's output, or "score" for the raw score of trees
	Class  string // the explained class; empty if the output has a single value
	Value  float64
	Base   float64 // the value for the reference row, or the expected score of trees
	Gap    float64
	Steps  int // number of integrated gradients steps
	// Attributions has one entry per element of the row, in input order, or one per word of a text.
	Attributions []float64

	name   func(part int) string
	frame  frame          // layout, if the row is an image
	pixels serving.Tensor // shares the row's memory
}

// Name returns the name of the feature that Attributions[part] belongs to: a column, a word, or an input name with
// an index.
func (x *Explanation) Name(part int) string { return x.name(part) }

// Strongest returns the indexes of the n attributions with the largest magnitude, in descending order. It omits
// attributions that are 0.
func (x *Explanation) Strongest(n int) []int {
	var places []int
	for i, a := range x.Attributions {
		if a != 0 {
			places = append(places, i)
		}
	}
	slices.SortStableFunc(places, func(a, b int) int {
		return cmp.Compare(math.Abs(x.Attributions[b]), math.Abs(x.Attributions[a]))
	})
	return places[:min(n, len(places))]
}

// Named reports whether the bundle has a column name for each element of a row.
func (e *Explainer) Named() bool {
	in := e.model.Inputs
	return len(in) == 1 && !isDynamic(in[0]) && e.about.Width() == in[0].Row()
}

// Parts returns the number of features in a row, each of which gets one attribution, and a function that returns a
// feature's name given its index. n is 0 if the number varies by row, as it does for text.
func (e *Explainer) Parts() (n int, name func(part int) string) {
	var row []serving.Tensor
	for _, s := range e.model.Inputs {
		if isDynamic(s) {
			return 0, nil
		}
		row = append(row, rowOf(s))
	}
	if isText(row) {
		return 0, nil
	}
	return elements(row), e.namer(row)
}

// namer returns a function that gives the column name of each element of a row.
func (e *Explainer) namer(row []serving.Tensor) func(part int) string {
	if e.Named() {
		return e.about.Column
	}
	row = slices.Clone(row)
	return func(part int) string {
		k := 0
		for ; part >= elements(row[k:k+1]); k++ {
			part -= elements(row[k : k+1])
		}
		if elements(row[k:k+1]) == 1 {
			return row[k].Name
		}
		return row[k].Name + "." + strconv.Itoa(part)
	}
}
