package trees

import "math"

// moment is a sum of gradients and a sum of hessians.
type moment struct{ g, h float64 }

// step returns the Newton step for the gradient and hessian sums in m, with the given L2 (ridge) penalty.
func (m moment) step(penalty float64) float64 { return -m.g / (m.h + penalty) }

// levelSums holds the gradient and hessian sums of one category of a high-cardinality column, by cross-validation
// fold.
type levelSums struct {
	without [effectFolds + 1]moment // the rows outside each fold, and then all rows
	within  [effectFolds]moment
}

// solve returns the per-category values of an effect (a target encoding) by ridge regression, using the penalty
// that best predicts the held-out folds. It returns nil if the effect is not significant. rows is the number of
// rows in the table.
func solve(levels []levelSums, rows int) []float32 {
	var weight float64
	for fold := range effectFolds + 1 {
		weight = centre(levels, func(l *levelSums) *moment { return &l.without[fold] })
	}
	for fold := range effectFolds {
		centre(levels, func(l *levelSums) *moment { return &l.within[fold] })
	}
	var best, bestGain float64
	for power := -6; power <= 12 && weight > 0; power++ {
		penalty, gain := math.Ldexp(weight/float64(rows), power), 0.0
		for i := range levels {
			for fold, held := range &levels[i].within {
				if held.h > 0 {
					value := levels[i].without[fold].step(penalty)
					gain -= float64(value * (held.g + held.g + float64(held.h*value)))
				}
			}
		}
		if gain > bestGain {
			best, bestGain = penalty, gain
		}
	}
	if bestGain == 0 || !(agreement(levels, best) > significance) {
		return nil
	}
	values := make([]float32, 0, len(levels)*(effectFolds+1))
	for i := range levels {
		for _, m := range &levels[i].without {
			values = append(values, float32(min(max(m.step(best), -math.MaxFloat32), math.MaxFloat32)))
		}
	}
	return values
}

// centre adjusts each category's gradient sum so that the mean gradient over all categories is 0, and returns the
// total of the hessians. Each category has several sums, by fold, and the function argument selects the one to
// adjust.
func centre(levels []levelSums, of func(*levelSums) *moment) float64 {
	var all moment
	for i := range levels {
		m := of(&levels[i])
		all = moment{all.g + m.g, all.h + m.h}
	}
	for i := 0; i < len(levels) && all.h > 0; i++ {
		m := of(&levels[i])
		m.g -= float64(m.h * (all.g / all.h))
	}
	return all.h
}

// agreement measures how consistently each category's gradient sum has the same sign in different cross-validation
// folds, as a z-score. The statistic adds up the products of the sums of every two folds. Under the null hypothesis
// that the categories have no effect, these products are uncorrelated and have mean 0.
func agreement(levels []levelSums, penalty float64) float64 {
	var sum, squares float64
	for i := range levels {
		l := &levels[i]
		weight := l.without[effectFolds].h + penalty
		for fold, a := range &l.within {
			for _, b := range l.within[:fold] {
				product := float64((a.g / weight) * (b.g / weight))
				sum += product
				squares += float64(product * product)
			}
		}
	}
	return sum / math.Sqrt(squares)
}
