package encode

import (
	"errors"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// unit normalizes a column's values into [-1, 1] by subtracting shift and dividing by size. A column that contains
// 0 is not shifted, so sparse rows can still skip their zeros.
//
// The shift prevents a large mean from canceling a small variance.
type unit struct{ shift, size, per float64 }

func unitOf(c table.Column) unit {
	u := unit{shift: float64(min(max(0, c.Min), c.Max)), size: float64(c.Max) - float64(c.Min)}
	if u.size == 0 {
		u.size = 1
	}
	u.per = 1 / u.size
	return u
}

func (u unit) of(x float64) float64 { return (x - u.shift) * u.per }

// moment holds the weight, mean and variance of the non-missing values of a numeric column.
type moment struct{ weight, mean, variance float64 }

// moment returns a column's mean and variance in its original units. The arguments are the total weight, Σ weight·x
// and Σ weight·x², where x is a value that has been normalized by u.
func (u unit) moment(weight, sum, squares float64) moment {
	if weight <= 0 {
		return moment{}
	}
	mean := sum / weight
	variance := squares/weight - mean*mean
	if variance < 1e-12*mean*mean { // rounding error in a constant column
		variance = 0
	}
	return moment{weight, u.shift + mean*u.size, variance * u.size * u.size}
}

// measure computes the moments of all numeric columns and the counts of all categories.
//
// The sums are laid out as records of three numbers (see tally). A numeric column has one record: the weight of its
// missing values, and the weighted sums of its values and of their squares. A categorical column has a record for
// each category and one for missing values, each with a weight and a row count. The last record is for the target.
func (f *fitter) measure() error {
	const width = 3
	columns := f.t.Columns()
	units, first := make([]unit, len(columns)), make([]int, len(columns)+1)
	for c, column := range columns {
		units[c], first[c+1] = unitOf(column), first[c]+len(column.Categories)+1
	}
	target, _ := f.t.Target()
	last, ofTarget := first[len(columns)], unitOf(target)
	sums, err := f.kept("moments", (last+1)*width, func() ([]float64, error) {
		return f.pass("measuring the columns", last+1, width, func(to *tally, r *row) {
			w, y, all := r.weight, ofTarget.of(float64(r.target)), to.at(last)
			all[0], all[1], all[2] = all[0]+w, all[1]+w*y, all[2]+w*y*y
			for k, c := range r.index {
				x, categories := r.values[k], first[c+1]-first[c]-1
				if categories > 0 || x != x {
					sum := to.at(first[c] + level(x, categories))
					sum[0] += w
					if categories > 0 {
						sum[1]++
					}
					continue
				}
				u, sum := units[c].of(float64(x)), to.at(first[c])
				sum[1], sum[2] = sum[1]+w*u, sum[2]+w*u*u
			}
		})
	})
	if err != nil {
		return err
	}
	all := sums[last*width:]
	if f.weight = all[0]; f.weight == 0 {
		return worker.BadInput(errors.New("all rows have the weight 0: give some a larger one"))
	}
	f.target = ofTarget.moment(all[0], all[1], all[2])
	f.moments, f.rows, f.weights = make([]moment, len(columns)), make([][]float64, len(columns)), make([][]float64, len(columns))
	for c, column := range columns {
		sum := sums[first[c]*width : first[c+1]*width]
		if column.Categories == nil {
			f.moments[c] = units[c].moment(f.weight-sum[0], sum[1], sum[2])
			continue
		}
		for ; len(sum) > 0; sum = sum[width:] {
			f.weights[c], f.rows[c] = append(f.weights[c], sum[0]), append(f.rows[c], sum[1])
		}
	}
	return nil
}
