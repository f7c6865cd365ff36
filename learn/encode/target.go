package encode

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// response converts a row's target to a vector, called the target vector. For classification it is one-hot. For
// regression it has a single element: the target, normalized into [-1, 1] by the embedded unit.
type response struct {
	unit
	classes []string
}

func (f *fitter) response() response {
	target, _ := f.t.Target()
	if target.Categories != nil {
		return response{unit{size: 1, per: 1}, target.Categories}
	}
	return response{unit: unitOf(target)}
}

func (y response) width() int { return max(len(y.classes), 1) }

// of converts a target to a vector (see response). At most one element of that vector is nonzero, so it returns
// only that element's index and value.
func (y response) of(target float32) (k int, value float64) {
	if y.classes != nil {
		return int(target), 1
	}
	return 0, y.unit.of(float64(target))
}

// add accumulates row r into record. It adds the row's weight to record[0], and the weight times the row's target
// vector (see response) to record[1:].
func (y response) add(record []float64, r *row) {
	k, value := y.of(r.target)
	record[0] += r.weight
	record[1+k] += r.weight * value
}

// fold returns the target-encoding fold that a training row is assigned to. It depends only on the seed and the row
// number.
func (o *Options) fold(row int) int {
	var random rand.PCG
	random.Seed(o.Seed, uint64(row))
	return int(random.Uint64() % uint64(o.Folds))
}

// byTarget returns the target encoding of column c. It computes each category's mean target once per fold, leaving
// that fold out, and once from all rows.
func (f *fitter) byTarget(c int) (*coding, error) {
	column, y, folds := f.t.Columns()[c], f.response(), f.options.Folds
	k := &coding{}
	switch len(y.classes) {
	case 0, 1, 2: // with two classes, the first is redundant
		k.names = []string{column.Name}
	default:
		for _, class := range y.classes {
			k.names = append(k.names, column.Name+":"+class)
		}
	}
	levels := len(column.Categories) + 1
	means, err := f.kept(fmt.Sprint("target", c), (folds+1)*levels*len(k.names), func() ([]float64, error) {
		what := fmt.Sprintf("encoding column %q by the target", column.Name)
		sums, err := f.pass(what, folds*levels, 1+y.width(), func(to *tally, r *row) {
			y.add(to.at(f.options.fold(r.number)*levels+level(r.category(c), levels-1)), r)
		})
		if err != nil {
			return nil, err
		}
		return f.means(sums, y, len(k.names)), nil
	})
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(means, levels*len(k.names)) {
		rounded := make([]float32, len(part))
		for i := range part {
			l := i / len(k.names)
			if f.rows[c][l] == 0 { // a category without training rows is unknown
				l = levels - 1
			}
			rounded[i] = float32(part[l*len(k.names)+i%len(k.names)])
		}
		k.means = append(k.means, rounded)
	}
	return k, nil
}

// means returns the smoothed out-of-fold means for target encoding, given the target's sums for each fold and
// category. Each mean is smoothed toward the global mean, which leaves out the same fold. Only the last width
// elements of each mean vector are returned, so that the first of two classes can be dropped.
func (f *fitter) means(sums []float64, y response, width int) (means []float64) {
	folds, record := f.options.Folds, 1+y.width()
	smoothing := f.options.Smoothing * (f.weight / float64(f.t.Rows()))
	offsets, factors := f.standard(sums, y)
	others := make([]float64, len(sums)/folds)
	for fold := range folds + 1 {
		clear(others)
		for other := range folds {
			if other != fold {
				addRecords(others, sums[other*len(others):][:len(others)])
			}
		}
		overall := addRecords(make([]float64, record), others)
		for sum := range slices.Chunk(others, record) {
			for k := record - width; k < record; k++ {
				prior := 0.0
				if overall[0] > 0 {
					prior = overall[k] / overall[0]
				}
				mean := y.shift + y.size*(sum[k]+smoothing*prior)/(sum[0]+smoothing)
				means = append(means, (mean-offsets[k])*factors[k])
			}
		}
	}
	return means
}

// standard returns the offsets and factors that standardize target-encoded columns if Options.Scale is set. It
// divides by the standard deviation of the target, not of the encoded column. An uninformative column's category
// means hardly differ, so scaling them to unit variance would amplify noise.
func (f *fitter) standard(sums []float64, y response) (offsets, factors []float64) {
	all := addRecords(make([]float64, 1+y.width()), sums)
	offsets, factors = make([]float64, len(all)), slices.Repeat([]float64{1}, len(all))
	for k := 1; k < len(all) && f.options.Scale; k++ {
		m := f.target
		if y.classes != nil {
			share := all[k] / all[0]
			m = moment{mean: share, variance: share * (1 - share)}
		}
		offsets[k] = m.mean
		if m.variance > 0 {
			factors[k] = 1 / math.Sqrt(m.variance)
		}
	}
	return offsets, factors
}

// addRecords adds each len(sum)-element chunk of records to sum, and returns sum.
func addRecords(sum, records []float64) []float64 {
	for record := range slices.Chunk(records, len(sum)) {
		for i, v := range record {
			sum[i] += v
		}
	}
	return sum
}
