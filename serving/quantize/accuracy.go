package quantize

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/testset"
)

// tolerance is the error up to which a network's numbers count as unchanged, in standard deviations of the original's.
const tolerance = 0.1

// A result holds the predictions of one variant for a test set.
type result struct {
	set *testset.Set
	*testset.Predictions
}

// accuracy returns the fraction of rows whose prediction equals the label or, without labels, that of first.
func (r *result) accuracy(first *result) (float64, error) {
	if r.Decoder == nil {
		return share(r.Numbers, first.Numbers, first.near())
	}
	want, err := r.set.Classes(r.Predictions)
	switch {
	case err == nil:
		return share(r.Classes, want, answer.Class.Is)
	case r.set.Classify || !errors.As(err, new(testset.NoLabelsError)):
		return 0, err
	}
	bothNamed := len(r.set.Prepared.Labels) > 0 && len(first.set.Prepared.Labels) > 0
	return share(r.Classes, first.Classes, func(x, y answer.Class) bool {
		if !bothNamed && min(x.Index, y.Index) >= 0 {
			return x.Index == y.Index
		}
		return x.Name == y.Name && x != answer.None
	})
}

// near returns a function that reports whether a row of numbers x agrees with the row y of r. Tabular models must agree
// to four significant digits, and networks within the tolerance.
func (r *result) near() func(x, y []float64) bool {
	if r.set.Prepared.Table != nil {
		return func(x, y []float64) bool { return fmt.Sprintf("%.4g", x) == fmt.Sprintf("%.4g", y) }
	}
	all := slices.DeleteFunc(slices.Concat(r.Numbers...), func(x float64) bool { return x-x != 0 })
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
