package quantize

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/testset"
)

// predictions holds a variant's prediction for each test row.
type predictions struct {
	set     *testset.Set
	decoder *answer.Decoder // nil unless the model is a classifier
	classes []answer.Class
	numbers [][]float64 // otherwise, evenly spaced elements of each row of the first output
}

const (
	maxNumbers = 256 // per row of predictions.numbers
	// tolerance is the error up to which a network's numbers count as unchanged, in standard deviations of the
	// original's. Quantization to 8 bits normally causes a fifth of that.
	tolerance = 0.1
)

// labelled reports whether the user has said where the true classes are.
func (a *predictions) labelled() bool { return a.set.Labels != "" || a.set.LabelColumn != "" }

// add records the predictions of a batch.
func (a *predictions) add(m serving.Model, out []serving.Tensor) error {
	p, first := a.set.Prepared, out[0]
	if p.Table == nil || len(p.Labels) > 0 { // a table's components or neighbors are not scores
		a.decoder = testset.Decoder(p.Labels, m, out)
	}
	if p.Table == nil && a.decoder == nil && a.labelled() { // true classes say that a single score is a classifier's
		a.decoder = testset.Decoder([]string{"0", "1"}, m, out)
	}
	switch {
	case a.decoder != nil:
		classes, _, err := a.decoder.Decode(out)
		a.classes = append(a.classes, classes...)
		return err
	case a.labelled():
		return errors.New("the model is not a classifier: omit --labels and --label-column")
	case first.Type == serving.BYTES || first.Rows() == 0:
		return fmt.Errorf("output %s is %s of shape %v: only classes and rows of numbers can be compared", first.Name, first.Type, first.Shape)
	}
	width := first.Type.Count(first.Data) / first.Rows()
	for row := range first.Rows() {
		numbers := make([]float64, min(width, maxNumbers))
		for i := range numbers {
			numbers[i] = numeric.At(first.Type, first.Data, row*width+i*width/len(numbers))
		}
		a.numbers = append(a.numbers, numbers)
	}
	return nil
}

// accuracy returns the fraction of rows whose prediction equals the label or, without labels, that of first.
func (a *predictions) accuracy(first *predictions) (float64, error) {
	if a.decoder == nil {
		return share(a.numbers, first.numbers, first.near())
	}
	want, err := a.set.Classes(a.decoder, a.classes)
	switch {
	case err == nil:
		return share(a.classes, want, answer.Class.Is)
	case a.labelled() || !errors.As(err, new(testset.NoLabelsError)):
		return 0, err
	}
	bothNamed := len(a.set.Prepared.Labels) > 0 && len(first.set.Prepared.Labels) > 0
	return share(a.classes, first.classes, func(x, y answer.Class) bool {
		if !bothNamed && min(x.Index, y.Index) >= 0 {
			return x.Index == y.Index
		}
		return x.Name == y.Name && x != answer.None
	})
}

// near returns a function that reports whether a row of numbers x agrees with the row y of a. Tabular models must agree
// to four significant digits, and networks within the tolerance.
func (a *predictions) near() func(x, y []float64) bool {
	if a.set.Prepared.Table != nil {
		return func(x, y []float64) bool { return fmt.Sprintf("%.4g", x) == fmt.Sprintf("%.4g", y) }
	}
	all := slices.DeleteFunc(slices.Concat(a.numbers...), func(x float64) bool { return x-x != 0 })
	var mean, squares float64
	for _, x := range all {
		mean, squares = mean+x/float64(len(all)), squares+x*x/float64(len(all))
	}
	limit := tolerance * max(math.Sqrt(max(squares-mean*mean, 0)), 0.01*math.Abs(mean)) // the numbers may all be equal
	return func(x, y []float64) bool {
		sum := 0.0
		for i := range min(len(x), len(y)) {
			if x[i] != y[i] { // both may be infinite
				sum += (x[i] - y[i]) * (x[i] - y[i])
			}
		}
		return len(x) == len(y) && sum <= limit*limit*float64(len(x))
	}
}

// share returns the fraction of rows on which got agrees with want.
func share[T any](got, want []T, agree func(x, y T) bool) (float64, error) {
	if len(got) != len(want) {
		return 0, errors.New("it makes a different kind of prediction")
	}
	right := 0
	for i := range got {
		if agree(got[i], want[i]) {
			right++
		}
	}
	return float64(right) / float64(len(got)), nil
}
