package trees

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
)

// A categorical column with more categories than histogram bins is called wide. Its rare categories share a bin, so
// splits cannot separate them. To compensate, the trees get extra numeric columns, called effects. An effect maps
// each category of a wide column to how much it adds to the model's score, beyond what the other columns explain.
//
// This is target encoding (Micci-Barreca 2001) of residuals. Effects are fitted to the gradients by ridge
// regression. Fitting them alternates with fitting a few pilot trees, a small model of the other columns
// (backfitting):
//
//	effects ─► pilot trees ─► effects ─► pilot trees ─► effects
//
// A training row gets out-of-fold effects, so its own target does not leak. A column whose effects are inconsistent
// across folds, such as noise or an ID, gets none.
const (
	effectFolds  = 5
	pilotStages  = 2
	pilotRounds  = 8 // per stage
	pilotRate    = 0.35
	significance = 3.5     // the z-score of the folds' agreement that an effect needs
	maxEffects   = 1 << 25 // values of all effects together
)

// effect is a target encoding of one high-cardinality categorical column: it holds the contribution of each
// category to one of the model's scores.
type effect struct {
	column, output int
	// values has shape (levels, effectFolds+1). There is one level per category, plus a last one for missing
	// values. Element f of a level is estimated from all rows outside cross-validation fold f, and the last element
	// from all rows.
	values []float32
}

func (e *effect) of(level int) []float32 { return e.values[level*(effectFolds+1):][:effectFolds+1] }

func (e *effect) levels() int { return len(e.values) / (effectFolds + 1) }

// levelOf returns the category index of a row in a categorical column, or levels-1 if the value is missing or
// invalid.
func levelOf(b *table.Block, row, column, levels int) int {
	var x float32
	if b.Starts == nil {
		x = b.Dense[row*(len(b.Dense)/b.Rows)+column]
	} else if at, stored := slices.BinarySearch(b.Index[b.Starts[row]:b.Starts[row+1]], int32(column)); stored {
		x = b.Values[int(b.Starts[row])+at]
	}
	return level(x, levels)
}

func level(x float32, levels int) int {
	if x >= 0 && x < float32(levels-1) && x == float32(int(x)) {
		return int(x)
	}
	return levels - 1
}

// foldsOf appends to folds the cross-validation fold of each row of b, for out-of-fold target encoding. The rows of
// a ranking group get the same fold.
func foldsOf(folds []uint8, b *table.Block, seed uint64) []uint8 {
	k, first := key(seed, forFolds, 0), 0
	for row := range b.Rows {
		if b.Group == nil || b.Group[row] != b.Group[first] {
			first = row
		}
		folds = append(folds, uint8(random(k, b.First+first)%effectFolds))
	}
	return folds
}

// wideColumns returns the categorical columns that have more categories than histogram bins, in order of increasing
// category count.
func (f *fitter) wideColumns() (wide []int) {
	for i, c := range f.grid.columns {
		if len(c.binOf) > c.bins && c.bins == f.o.Bins-1 {
			wide = append(wide, i)
		}
	}
	slices.SortStableFunc(wide, func(a, b int) int {
		return cmp.Compare(len(f.grid.columns[a].binOf), len(f.grid.columns[b].binOf))
	})
	return wide
}

// estimator computes the effects (target encodings) of the categorical columns that have more categories than
// histogram bins.
type estimator struct {
	*fitter
	rows     *rows
	wide     []int
	byOutput [][]effect // for each wide column; values is nil where it has no effect
	room     int        // remaining budget for effect values
	full     bool       // an effect was dropped because the budget was exhausted
	sums     []int64
}

// estimateEffects computes the effects (target encodings) of the high-cardinality columns listed in wide, and
// returns the statistically significant ones, ordered by column. It is collective.
func (f *fitter) estimateEffects(wide []int) (effects []effect, err error) {
	r, err := f.open(f.table, "training", f.history)
	if err != nil {
		return nil, err
	}
	pilot := &objective{name: f.o.Objective, base: make([]float64, len(f.history.base))}
	if pilot.name == Huber || pilot.name == Quantile { // their gradients do not reflect the size of an effect
		pilot.name = Squared
	}
	o := Options{Depth: min(f.o.Depth, 6), Rate: pilotRate, Seed: f.o.Seed}.filled()
	g, err := f.prepare(r, pilot, o, true)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, g.exchange.close()) }()
	g.unused = wide

	e := &estimator{fitter: f, rows: r, wide: wide, byOutput: make([][]effect, len(pilot.base)), room: maxEffects}
	for output := range e.byOutput {
		for _, column := range wide {
			e.byOutput[output] = append(e.byOutput[output], effect{column: column, output: output})
		}
	}
	gains := make([]float64, len(f.grid.columns))
	for stage := range pilotStages {
		if _, err := e.update(pilot, 1); err != nil {
			return nil, err
		}
		e.shift(1, pilot.largestStep())
		for round := stage * pilotRounds; round < (stage+1)*pilotRounds; round++ {
			_, scales, err := f.derive(r, pilot, round)
			for output := 0; output < len(scales) && err == nil; output++ {
				var t tree
				t, err = g.grow(pilot, round, output, scales[output])
				for _, n := range t {
					gains[max(n.column, 0)] += float64(n.gain) // a leaf has none
				}
			}
			if err != nil {
				return nil, err
			}
		}
		e.shift(-1, pilot.largestStep())
	}
	scales, err := e.update(pilot, min(len(wide), 3))
	if err != nil {
		return nil, err
	}
	slopes, err := e.slopes(scales, gains)
	if err != nil {
		return nil, err
	}
	if e.full {
		f.Log("there are too many categories and classes to estimate all of their effects: "+
			"some classes see only each column's %d most frequent categories", f.o.Bins-2)
	}
	effects = slices.DeleteFunc(append(slices.Concat(e.byOutput...), slopes...), func(e effect) bool { return e.values == nil })
	slices.SortStableFunc(effects, func(a, b effect) int { return cmp.Compare(a.column, b.column) })
	return effects, nil
}

// shift adds each training row's out-of-fold category effects to its scores, or subtracts them if sign is -1. Each
// effect is clamped to ±limit.
func (e *estimator) shift(sign float32, limit float64) {
	var folds []uint8
	for i := range e.rows.blocks {
		b := &e.rows.blocks[i]
		folds = foldsOf(folds[:0], &b.Block, e.o.Seed)
		for _, effects := range e.byOutput {
			for _, one := range effects {
				for row := 0; row < b.Rows && one.values != nil; row++ {
					value := one.of(levelOf(&b.Block, row, one.column, one.levels()))[folds[row]]
					b.scores[one.output*b.Rows+row] += float32(sign * min(max(value, float32(-limit)), float32(limit)))
				}
			}
		}
	}
}

// update re-estimates each category effect, given the scores of the pilot trees and the other effects, for the
// given number of backfitting sweeps. It returns the quantization scales of the pilot's gradients. It is
// collective.
func (e *estimator) update(pilot *objective, sweeps int) ([]scale, error) {
	_, scales, err := e.derive(e.rows, pilot, 1)
	for output, effects := range e.byOutput {
		for turn := 0; turn < sweeps*len(effects) && err == nil; turn++ {
			err = e.estimate(&effects[turn%len(effects)], -1, effects, scales[output])
		}
	}
	return scales, err
}

// estimate fits the per-category values of one target encoding (effect), given the other encodings. It leaves the
// values nil if they are not statistically significant. If the argument by is not negative, it is a column index,
// and estimate instead fits the interaction between the categories and that column. It is collective.
func (e *estimator) estimate(one *effect, by int, others []effect, s scale) error {
	e.room += len(one.values)
	one.values = nil
	levels, err := e.count(one, by, others, s)
	if err != nil {
		return err
	}
	if values := solve(levels, e.table.Rows()); len(values) > e.room {
		e.full = true
	} else {
		one.values = values
		e.room -= len(values)
	}
	return nil
}

// count returns the gradient and hessian sums of each category of a target-encoded column, by cross-validation
// fold. It first removes from the gradients what the other target encodings explain. The arguments are as for
// estimate. It is collective.
func (e *estimator) count(one *effect, by int, others []effect, s scale) ([]levelSums, error) {
	const held, hessian, width = effectFolds + 1, 2*effectFolds + 1, 3*effectFolds + 1
	levels := make([]levelSums, len(e.grid.columns[one.column].binOf)+1)
	e.sums = append(e.sums[:0], make([]int64, width*len(levels))...)
	s = scale{s.g * (1 << 20), s.h * (1 << 20)} // integer sums are independent of order, and these stay near 2⁵²
	var folds []uint8
	for i := range e.rows.blocks {
		if err := e.AllSum(); err != nil { // sends nothing; only checks for a lost rank
			return nil, err
		}
		b := &e.rows.blocks[i]
		folds = foldsOf(folds[:0], &b.Block, e.o.Seed)
		for row, p := range b.pairs[one.output*b.Rows:][:b.Rows] {
			var explained [effectFolds + 1]float32
			for j := range others {
				if other := &others[j]; other.values != nil {
					for fold, value := range other.of(levelOf(&b.Block, row, other.column, other.levels())) {
						explained[fold] += value
					}
				}
			}
			g, h := unpair(p)
			unit := s.g
			if by >= 0 {
				unit *= e.grid.half(b, row, by)
			}
			own, sums := int(folds[row]), e.sums[width*levelOf(&b.Block, row, one.column, len(levels)):][:width]
			for fold, value := range explained {
				if fold == own {
					fold += held
				}
				sums[fold] += int64((g + float64(h*float64(value))) * unit)
			}
			sums[hessian+own] += int64(h * s.h)
		}
	}
	if err := e.AllSum(kernels.Of(e.sums)); err != nil {
		return nil, err
	}
	for i := range levels {
		l, sums := &levels[i], e.sums[width*i:][:width]
		var all int64
		for _, h := range sums[hessian:] {
			all += h
		}
		l.without[effectFolds] = moment{float64(sums[effectFolds]) / s.g, float64(all) / s.h}
		for fold, h := range sums[hessian:] {
			l.without[fold] = moment{float64(sums[fold]) / s.g, float64(all-h) / s.h}
			l.within[fold] = moment{float64(sums[held+fold]) / s.g, float64(h) / s.h}
		}
	}
	return levels, nil
}
