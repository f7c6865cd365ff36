package explain

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
)

// Explanation divides a number of an answer among the parts of a row:
//
//	Value = Base + the sum of Attributions + Gap
type Explanation struct {
	Method Method
	Output string // the model's, or "score" for the raw score of trees
	Class  string // which of the output's numbers; empty where it has one
	Value  float64
	Base   float64 // the value of the reference row, or what trees expect of any row
	Gap    float64
	Steps  int // of integrated gradients
	// Attributions are those of the row's numbers, input after input, or of a text's words.
	Attributions []float64

	name   func(part int) string
	frame  frame          // of a picture
	pixels serving.Tensor // the row's own memory
}

// Name is that of an attribution: a column, a word, or an input and a place in it.
func (x *Explanation) Name(part int) string { return x.name(part) }

// Strongest are the places of the n attributions that are furthest from 0, the strongest first.
// Those that are 0 are left out.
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

// Named reports whether the bundle has a name for each number of a row.
func (e *Explainer) Named() bool {
	in := e.model.Inputs
	return len(in) == 1 && !open(in[0]) && e.about.Width() == in[0].Row()
}

// Parts is how many attributions each row has, and what they are called. It is 0 where rows differ in that.
func (e *Explainer) Parts() (n int, name func(part int) string) {
	var row []serving.Tensor
	for _, s := range e.model.Inputs {
		if open(s) {
			return 0, nil
		}
		row = append(row, rowOf(s))
	}
	if isText(row) {
		return 0, nil
	}
	return elements(row), e.namer(row)
}

// namer names the numbers of a row as the columns of a table are called.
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
