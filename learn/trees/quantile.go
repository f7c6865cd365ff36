package trees

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
)

// quantileRows is the default of Options.LeastRows for Quantile. The quantile of a smaller leaf
// is mostly noise.
const quantileRows = 20

// pinball computes the quantile loss. Its secondary metric is coverage, the fraction of targets at or below the
// prediction. The gradients are used only to choose splits. grower.refit sets the leaf values.
func pinball(b *table.Block, base, level float64, scores []float32, pairs []int64) (t tally) {
	for i, y := range b.Target {
		w, e := weightOf(b, i), base-float64(y)+float64(scores[i])
		g := 0.0
		if e > 0 {
			g = 1 - level
		} else if e < 0 {
			g = -level
		}
		if e >= 0 {
			t.second += w
		}
		pairs[i] = pair(w*g, w)
		t.loss += float64(w * g * e)
		t.weight += w
	}
	return t
}

// refit sets the value of each leaf to the quantile of its rows' residuals, times the learning rate (Friedman 2001,
// algorithm 3). It is collective.
func (g *grower) refit(leaves []*leaf, o *objective) error {
	levels := make([]float64, len(leaves))
	for i := range levels {
		levels[i] = o.level
	}
	unit := g.scale.h * (1 << 20) // all weights add up to less than 2⁵²
	values, err := g.quantiles(levels, func(add func(int, float32, int64)) {
		for i := range g.rows.stretches {
			s := &g.rows.stretches[i]
			for set, l := range leaves {
				k := 0
				for _, row := range s.order[l.spans[i].begin:l.spans[i].end] {
					for row >= s.blocks[k].end {
						k++
					}
					b, at := &s.blocks[k], int(row-s.blocks[k].begin)
					add(set, float32(float64(b.Target[at])-o.base[0]-float64(b.scores[at])), int64(weightOf(&b.Block, at)*unit))
				}
			}
		}
	})
	for i, value := range values {
		g.tree[leaves[i].at].value = float32(float64(value) * g.o.Rate)
	}
	return err
}

// quantiles returns one weighted quantile for each of several sets of values that are distributed across ranks.
// levels[i] is the quantile level for set i, such as 0.5 for the median. The result for a set is the smallest value
// at which the cumulative weight reaches that fraction of the total, or 0 if the set has no weight. visit must call
// add for each of this rank's values, and is called once per pass. quantiles is collective.
//
// This is a radix select. Each pass all-reduces a histogram of the values' next few bits, which determines those
// bits of the result.
func (t executor) quantiles(levels []float64, visit func(add func(set int, value float32, weight int64))) ([]float32, error) {
	bits := 8
	if len(levels) > 1024 {
		bits = 4
	}
	found, wanted := make([]uint64, len(levels)), make([]int64, len(levels))
	counts := make([]int64, len(levels)<<bits)
	for shift := 32 - bits; shift >= 0; shift -= bits {
		clear(counts)
		visit(func(set int, value float32, weight int64) {
			if key := uint64(sortKey(value)) >> shift; key>>bits == found[set] {
				counts[set<<bits|int(key)&(1<<bits-1)] += weight
			}
		})
		if err := t.AllSum(kernels.Of(counts)); err != nil {
			return nil, err
		}
		for set, level := range levels {
			own, digit := counts[set<<bits:][:1<<bits], 0
			if shift == 32-bits {
				var total int64
				for _, n := range own {
					total += n
				}
				wanted[set] = min(int64(math.Ceil(level*float64(total))), total)
			}
			for ; own[digit] < wanted[set]; digit++ {
				wanted[set] -= own[digit]
			}
			found[set] = found[set]<<bits | uint64(digit)
		}
	}
	values := make([]float32, len(levels))
	for set, key := range found {
		if wanted[set] > 0 {
			values[set] = fromSortKey(uint32(key))
		}
	}
	return values, nil
}

// sortKey returns an integer that sorts as x does.
func sortKey(x float32) uint32 {
	bits := math.Float32bits(x)
	return bits ^ (uint32(int32(bits)>>31) | 1<<31)
}

func fromSortKey(key uint32) float32 {
	return math.Float32frombits(key ^ (uint32(int32(^key)>>31) | 1<<31))
}
