package trees

import (
	"math"

	"github.com/gorun-ml/gorun/learn/table"
)

// Settings for extreme outliers in a regression target. One target of 1e9 among values near 1 would cost the other
// rows their precision in two ways:
//
//   - The mean is far from all ordinary rows, so their float32 scores would first have to cancel it. If there are
//     outliers, the base score is therefore the median instead.
//   - The gradient quantization step grows with the total of the gradients. The outlier dominates that total
//     for as long as it shares a bin with ordinary rows. If there are outliers, every second tree therefore ignores
//     the rows with huge residuals, and fits the others with a fine step.
const (
	outlierSpreads = 1 << 16 // minimum distance of an outlier from the median, in spreads
	ignoredSpreads = 1 << 10 // minimum size of a huge residual, in spreads
	surveyedRows   = 1 << 16
)

// bulk holds the median and spread of a regression target that has extreme outliers. It is zero if the target has
// none.
type bulk struct {
	median float64
	spread float64 // from the 1st to the 99th percentile
}

// findBulk estimates the median and spread of a regression target from a sample of rows. It returns the zero bulk
// unless the target has extreme outliers. It is collective.
func (r *rows) findBulk(t executor, of *table.Table) (bulk, error) {
	stride, tail := of.Rows()/surveyedRows+1, min(max(0.01, 2/float64(of.Rows())), 0.25)
	levels := []float64{tail, 0.5, 1 - tail}
	q, err := t.quantiles(levels, func(add func(int, float32, int64)) {
		for i := range r.blocks {
			b := &r.blocks[i].Block
			for row := (stride - b.First%stride) % stride; row < b.Rows; row += stride {
				for set := 0; set < len(levels) && weightOf(b, row) > 0; set++ {
					add(set, b.Target[row], 1)
				}
			}
		}
	})
	if err != nil {
		return bulk{}, err
	}
	target, _ := of.Target()
	b := bulk{median: float64(q[1]), spread: float64(q[2]) - float64(q[0])}
	if b.spread == 0 || max(float64(target.Max)-b.median, b.median-float64(target.Min)) < outlierSpreads*b.spread {
		return bulk{}, nil
	}
	return b, nil
}

// ignoreBeyond zeroes the gradient and hessian of each row whose residual exceeds limit. pairs must come from the
// squared loss.
func ignoreBeyond(limit float64, pairs []int64) {
	for i, p := range pairs {
		if g, h := unpair(p); math.Abs(g) > limit*h {
			pairs[i] = 0
		}
	}
}
