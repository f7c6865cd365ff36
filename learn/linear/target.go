package linear

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// spread holds the typical magnitudes of the loss's first and second derivatives for an intercept-only model.
type spread struct{ Slope, Curvature float64 }

// analyzeTarget validates the target and sets the solver's initial intercepts. It is collective.
func (p *problem) analyzeTarget() (spread, error) {
	if p.Loss.Classifies() {
		return p.analyzeClasses()
	}
	target, _ := p.rows.Table.Target()
	if p.Loss == Poisson {
		if err := refuseNegative(p.rows, "the table"); err != nil {
			return spread{}, err
		}
		if err := refuseNegative(p.valid, "the validation table"); err != nil {
			return spread{}, err
		}
	}
	mean, err := p.average(func(y float64) float64 { return y })
	if err != nil {
		return spread{}, err
	}
	variance, err := p.average(func(y float64) float64 { return (y - mean) * (y - mean) })
	if err != nil {
		return spread{}, err
	}
	deviation := cmp.Or(math.Sqrt(variance), math.Abs(mean), 1)
	p.start[0] = mean
	switch {
	case math.IsNaN(mean):
		return spread{}, matrix.Refuse("the target %q has values that are missing or infinite: remove those rows", target.Name)
	case p.Loss == Poisson && mean == 0:
		return spread{}, matrix.Refuse("the target %q is 0 in all rows: the loss poisson needs at least one count", target.Name)
	case p.Loss == Poisson:
		p.start[0] = math.Log(mean)
		return spread{deviation, mean}, nil
	case p.Loss == Huber && p.Delta < deviation:
		return spread{p.Delta, p.Delta / deviation}, nil
	}
	return spread{deviation, 1}, nil
}

func refuseNegative(rows *matrix.Rows, what string) error {
	if rows == nil {
		return nil
	}
	row, err := rows.First(func(b *table.Block, i int) bool { return b.Target[i] < 0 })
	if row > 0 {
		target, _ := rows.Table.Target()
		return matrix.Refuse("the target %q is negative in row %d of %s: the loss poisson needs counts, so choose squared or huber", target.Name, row, what)
	}
	return err
}

// average returns the weighted mean of f(y) over all rows of the table, where y is a row's target. It is
// collective.
func (p *problem) average(f func(y float64) float64) (float64, error) {
	totals, err := p.rows.Pass(1).Run(func(t *matrix.Thread, block int) {
		b := &p.rows.Blocks[block]
		sum := 0.0
		for i, y := range b.Target[:b.Rows] {
			sum += matrix.Weight(b, i) * f(float64(y))
		}
		t.Sum.AddAt(0, sum)
	})
	if err != nil {
		return 0, err
	}
	return totals[0] / p.weight, nil
}

// absent is the initial probability of a class that has no rows.
const absent = 1e-9

func (p *problem) analyzeClasses() (spread, error) {
	target, _ := p.rows.Table.Target()
	shares, err := p.rows.Pass(len(target.Categories)).Run(func(t *matrix.Thread, block int) {
		b := &p.rows.Blocks[block]
		weights := make([]float64, len(target.Categories))
		for i, class := range b.Target[:b.Rows] {
			weights[int(class)] += matrix.Weight(b, i)
		}
		t.Sum.Add(0, weights)
	})
	if err != nil {
		return spread{}, err
	}
	first := slices.IndexFunc(shares, func(w float64) bool { return w > 0 })
	if slices.Max(append([]float64{0}, shares[first+1:]...)) == 0 {
		return spread{}, matrix.Refuse("the target %q has only the class %q: a classifier needs rows of at least two", target.Name, target.Categories[first])
	}
	var variance, level float64
	for c := range shares {
		share := min(max(shares[c]/p.weight, absent), 1-absent)
		variance += share * (1 - share) / float64(len(shares))
		shares[c] = math.Log(share)
		level += shares[c] / float64(len(shares))
	}
	if p.Loss == Logistic {
		p.start[0] = shares[1] - shares[0]
	} else {
		for c := range p.start {
			p.start[c] = shares[c] - level
		}
	}
	return spread{math.Sqrt(variance), variance}, nil
}
