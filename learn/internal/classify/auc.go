package classify

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// auc returns metric.ClassAUC of the rows that all ranks sampled. Each row of sample consists of its label, its
// weight and one probability per class. It is collective.
//
// Sorting takes most of the time, so each rank sorts only its own rows. metric.AUC then gets them already merged.
func auc(s *worker.Session, sample []float32, classes int) (float64, error) {
	own := make([]int64, len(sample)/(2+classes))
	var rows []metric.Prediction
	var sum, counted float64
	first := 0
	if classes == 2 {
		first = 1
	}
	for class := first; class < classes; class++ {
		for i := range own {
			row := sample[i*(2+classes):]
			own[i] = pack(metric.Prediction{Score: row[2+class], Weight: row[1], Positive: int(row[0]) == class})
		}
		slices.Sort(own)
		runs, err := ranks.Gather(s, kernels.Of(own).Bytes)
		if err != nil {
			return 0, err
		}
		all, occurs := merge(runs), false
		rows = slices.Grow(rows[:0], len(all))[:len(all)]
		for i, packed := range all {
			rows[i] = unpack(packed)
			occurs = occurs || rows[i].Positive && rows[i].Weight > 0
		}
		if occurs {
			sum += metric.AUC(rows)
			counted++
		}
	}
	return sum / counted, nil
}

// pack returns p as an integer that sorts by score and then by weight. Neither may be negative.
func pack(p metric.Prediction) int64 {
	packed := int64(math.Float32bits(p.Score)&math.MaxInt32)<<32 | int64(math.Float32bits(p.Weight)<<1)
	if p.Positive {
		packed++
	}
	return packed
}

// unpack is the inverse of pack.
func unpack(packed int64) metric.Prediction {
	return metric.Prediction{
		Score:    math.Float32frombits(uint32(packed >> 32)),
		Weight:   math.Float32frombits(uint32(packed) >> 1),
		Positive: packed&1 != 0,
	}
}

// merge merges one or more sorted runs of non-negative int64 values, which are given as bytes.
func merge(runs [][]byte) []int64 {
	if len(runs) == 1 {
		return kernels.As[int64](kernels.Vector{Type: kernels.Int64, Bytes: runs[0]})
	}
	a, b := merge(runs[:len(runs)/2]), merge(runs[len(runs)/2:])
	all := make([]int64, len(a)+len(b))
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		all[i+j] = min(a[i], b[j])
		fromB := int(uint64(b[j]-a[i]) >> 63) // a branch would be mispredicted
		i, j = i+1-fromB, j+fromB
	}
	copy(all[i+j:], a[i:])
	copy(all[i+j:], b[j:])
	return all
}
