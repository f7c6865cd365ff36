package encode

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/trees"
)

// scores returns the selection score of each column, or nil without feature selection.
func (f *fitter) scores() ([]float64, error) {
	find := map[Criterion]func() ([]float64, error){
		Variance: f.variances, Correlation: f.correlations, Information: f.informations, Gain: f.gains,
	}[f.options.Select]
	if find == nil {
		return nil, nil
	}
	return f.kept("scores", len(f.t.Columns()), find)
}

// best returns the indices of the columns that feature selection keeps, in ascending order: those with a positive
// score, or all if scores is nil. If most is positive, only that many top-scoring columns are kept, and ties go to
// the earlier column.
func best(scores []float64, columns, most int) (kept []int) {
	for c := range columns {
		if scores == nil || scores[c] > 0 {
			kept = append(kept, c)
		}
	}
	if most > 0 && most < len(kept) {
		slices.SortStableFunc(kept, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
		kept = kept[:most]
		slices.Sort(kept)
	}
	return kept
}

func (f *fitter) variances() ([]float64, error) {
	scores := make([]float64, len(f.moments))
	for c, m := range f.moments {
		scores[c] = m.variance
		for _, w := range f.weights[c] {
			scores[c] += w / f.weight * (1 - w/f.weight)
		}
	}
	return scores, nil
}

func (f *fitter) gains() ([]float64, error) {
	m, err := trees.Fit(f.s, f.t, trees.Options{Trees: 50, L2: 1, Seed: f.options.Seed})
	if err != nil {
		return nil, err
	}
	var scores []float64
	for _, i := range m.Importance() {
		scores = append(scores, i.Gain)
	}
	return scores, nil
}

// pools groups the categories of column c for feature selection. Rare categories share a group, because each alone
// would appear to predict the target. It returns the group number of each category, followed by that of missing
// values, and the number of groups. It returns nil for a numeric column.
func (f *fitter) pools(c, classes int) (places []int32, count int) {
	if f.rows[c] == nil {
		return nil, 0
	}
	k := oneHot(f.t.Columns()[c], f.rows[c], 5*classes, math.MaxInt)
	for l := range k.slots {
		k.slots[l]++ // group 0 is for missing values
	}
	return k.slots, len(k.names) + 1
}

// correlations returns each column's score for the Correlation criterion. It makes one pass, which accumulates
// these records of sums (see tally):
//
//   - Record 0 sums the weights and the target vectors (see response) of all rows.
//   - A categorical column has the same sums for each group of categories.
//   - A numeric column has one record, which sums the target vector times the column's value. A missing value counts
//     as the column's mean.
func (f *fitter) correlations() ([]float64, error) {
	columns, y := f.t.Columns(), f.response()
	units, pools, first := make([]unit, len(columns)), make([][]int32, len(columns)), make([]int, len(columns)+1)
	first[0] = 1
	for c, column := range columns {
		var count int
		pools[c], count = f.pools(c, y.width())
		units[c], first[c+1] = unitOf(column), first[c]+max(count, 1)
	}
	width := 1 + y.width()
	sums, err := f.pass("selection by correlation", first[len(columns)], width, func(to *tally, r *row) {
		y.add(to.at(0), r)
		class, value := y.of(r.target)
		for k, c := range r.index {
			if pool := pools[c]; pool != nil {
				y.add(to.at(first[c]+int(pool[level(r.values[k], len(pool)-1)])), r)
				continue
			}
			x := float64(r.values[k])
			if x != x {
				x = f.moments[c].mean
			}
			to.at(first[c])[1+class] += r.weight * value * units[c].of(x)
		}
	})
	if err != nil {
		return nil, err
	}
	all := sums[:width]
	spread := f.weight * f.target.variance * y.per * y.per // the sum of the response's squared deviations
	if y.classes != nil {
		spread = f.weight - squaredMean(all)
	}
	scores := make([]float64, len(columns))
	for c := range columns {
		records := sums[first[c]*width : first[c+1]*width]
		explained, terms := explainedByPools(records, all)
		if pools[c] == nil {
			explained, terms = explainedByNumber(records, all, f.moments[c], units[c]), 1
		}
		if n := f.t.Rows(); terms > 0 && terms < n-1 && f.target.variance > 0 {
			adjusted := 1 - (1-explained/spread)*float64(n-1)/float64(n-1-terms)
			scores[c] = math.Sqrt(min(max(adjusted, 0), 1))
		}
	}
	return scores, nil
}

// squaredMean returns weight × ‖mean target vector‖² for a group of rows. record holds the group's total weight,
// followed by the weighted sum of its target vectors (see response.add).
func squaredMean(record []float64) (sum float64) {
	for _, v := range record[1:] {
		sum += v * v / record[0]
	}
	return sum
}

// explainedByPools returns the target's between-group sum of squares for the category groups of one column, as in
// ANOVA, and its degrees of freedom. records holds the sums of each group, and all holds the sums of the whole
// table.
func explainedByPools(records, all []float64) (sum float64, terms int) {
	for record := range slices.Chunk(records, len(all)) {
		if record[0] > 0 {
			sum, terms = sum+squaredMean(record), terms+1
		}
	}
	return sum - squaredMean(all), terms - 1
}

// explainedByNumber returns the target's sum of squares that is explained by a linear regression on one numeric
// column. products holds the weighted sums of the target times the column, and all holds those of the target alone.
// m holds the column's moments, and u is its normalization.
func explainedByNumber(products, all []float64, m moment, u unit) (sum float64) {
	if m.variance == 0 {
		return 0
	}
	for k := 1; k < len(all); k++ {
		covariance := products[k] - u.of(m.mean)*all[k]
		sum += covariance * covariance
	}
	return sum / (m.weight * m.variance * u.per * u.per)
}
