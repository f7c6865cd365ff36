package encode

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// informationBins is the number of quantile bins into which numeric columns and numeric targets are discretized to
// compute mutual information. Missing values get an extra bin.
const informationBins = 16

// classes returns the number of target classes and a function that maps a target to its class. A numeric target is
// binned.
func (f *fitter) classes() (count int, of func(target float32) int, err error) {
	target, _ := f.t.Target()
	if target.Categories != nil {
		return len(target.Categories), func(y float32) int { return int(y) }, nil
	}
	alone, err := f.t.Map(f.s, "target", []table.Column{target}, false, func(in table.Block, out *table.Block) { copy(out.Dense, in.Target) })
	if err != nil {
		return 0, nil, err
	}
	bins, err := alone.Bins(f.s, informationBins+1)
	if err != nil {
		return 0, nil, err
	}
	return bins.Counts[0], func(y float32) int { return int(bins.Bin(0, y)) }, nil
}

// informations returns the mutual information of each column with the target. One pass builds a weighted
// contingency table for every column. Each bin of a numeric column, or group of categories, has one record of sums
// (see tally) with the weight of each class. Record 0 holds the class weights of the whole table.
func (f *fitter) informations() ([]float64, error) {
	classes, classOf, err := f.classes()
	if err != nil {
		return nil, err
	}
	bins, err := f.t.Bins(f.s, informationBins+1)
	if err != nil {
		return nil, err
	}
	columns := len(f.t.Columns())
	pools, first := make([][]int32, columns), make([]int, columns+1)
	first[0] = 1
	for c := range columns {
		var count int
		if pools[c], count = f.pools(c, classes); pools[c] == nil {
			count = bins.Counts[c] + 1
		}
		first[c+1] = first[c] + count
	}
	sums, err := f.pass("selection by mutual information", first[columns], classes, func(to *tally, r *row) {
		class := classOf(r.target)
		to.at(0)[class] += r.weight
		for k, c := range r.index {
			if x, pool := r.values[k], pools[c]; pool != nil {
				to.at(first[c] + int(pool[level(x, len(pool)-1)]))[class] += r.weight
			} else {
				to.at(first[c] + int(bins.Bin(int(c), x)))[class] += r.weight
			}
		}
	})
	if err != nil {
		return nil, err
	}
	all, scores := sums[:classes], make([]float64, columns)
	for c := range columns {
		joint := sums[first[c]*classes : first[c+1]*classes]
		if f.t.Sparse() && pools[c] == nil { // rows with no stored value are zeros
			zero := joint[int(bins.Bin(c, 0))*classes:]
			for k, seen := range addRecords(make([]float64, classes), joint) {
				zero[k] += max(all[k]-seen, 0)
			}
		}
		scores[c] = information(joint, all, f.t.Rows())
	}
	return scores, nil
}

// information returns the mutual information between a column and the target. joint is their weighted contingency
// table, stored bin by bin with one element per class. The slice all holds the total weight of each class. The bias
// expected by chance, about (bins − 1)(classes − 1) / (2·rows), is subtracted from the result (Miller 1955).
func information(joint, all []float64, rows int) float64 {
	total, classes := occupied(all)
	sum, records := 0.0, 0
	for record := range slices.Chunk(joint, len(all)) {
		weight, _ := occupied(record)
		if weight > 0 {
			records++
		}
		for k, w := range record {
			if w > 0 {
				sum += w / total * math.Log(w/weight*(total/all[k]))
			}
		}
	}
	if records < 2 || classes < 2 {
		return 0
	}
	return max(sum-float64((records-1)*(classes-1))/float64(2*rows), 0)
}

// occupied returns the sum of weights and the number that are nonzero.
func occupied(weights []float64) (sum float64, count int) {
	for _, w := range weights {
		if w > 0 {
			sum, count = sum+w, count+1
		}
	}
	return sum, count
}
