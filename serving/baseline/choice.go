package baseline

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

// Pick returns the row number of sample i in a stratified sample of n rows, for 0 <= i < n <= rows. It draws one
// row from each of n equal ranges, the same row on every call. A fixed stride would see only one phase of periodic
// data.
func Pick(i, n, rows int) int {
	from, to := int64(i)*int64(rows)/int64(n), int64(i+1)*int64(rows)/int64(n)
	return int(from + rand.New(rand.NewPCG(uint64(i), 1)).Int64N(to-from))
}

const (
	maxInfluential  = 100 // columns of a wide table that are tracked individually
	comparedOutputs = 10  // output elements with which the columns are correlated
)

// influential returns, in ascending order, the columns of a wide table that correlate most with the model's first
// floating-point output. These columns are tracked individually, because a shift in one of them hardly changes a
// row's mean or spread.
func influential(inputs, outputs *side) []int {
	at := slices.IndexFunc(outputs.specs, func(s serving.Spec) bool { return s.Type == serving.FP32 })
	if at < 0 || len(inputs.table) <= apartInTable {
		return nil
	}
	in, out := inputs.rows[inputs.specs[0].Name], outputs.rows[outputs.specs[at].Name]
	if len(in) == 0 || len(in) != len(out) {
		return nil
	}
	var answers [][]float64
	for k := range min(out[0].Width(), comparedOutputs) {
		answers = append(answers, standardized(out, k))
	}
	columns, scores := make([]int, len(inputs.table)), make([]float64, len(inputs.table))
	for c := range columns {
		columns[c] = c
		x := standardized(in, c)
		for _, y := range answers {
			product := 0.0
			for i := range x {
				product += x[i] * y[i]
			}
			scores[c] = max(scores[c], math.Abs(product))
		}
	}
	slices.SortStableFunc(columns, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	return slices.Sorted(slices.Values(columns[:maxInfluential]))
}

// standardized returns, for each row, the z-score of the element with index at, or 0 where the z-score is
// undefined.
func standardized(rows []Row, at int) []float64 {
	x := make([]float64, len(rows))
	for i := range rows {
		x[i] = rows[i].Take(Number, at)
	}
	d := describe("", slices.Clone(x))
	for i, v := range x {
		if x[i] = (v - d.Mean) / d.Deviation; !finite(x[i]) {
			x[i] = 0
		}
	}
	return x
}
