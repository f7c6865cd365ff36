package table

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// ranges is the least and the greatest value of each column, and how many are missing.
type ranges struct {
	least, greatest []float32
	absent          []int64 // NaN
	stored          []int64 // in sparse blocks; nil where there was none
}

// grow makes room for a number of columns.
func (r *ranges) grow(columns int) {
	for len(r.least) < columns {
		r.least, r.greatest = append(r.least, float32(math.Inf(1))), append(r.greatest, float32(math.Inf(-1)))
		r.absent = append(r.absent, 0)
	}
	if r.stored != nil {
		r.stored = append(r.stored, make([]int64, len(r.least)-len(r.stored))...)
	}
}

// add takes in a block whose columns there is room for.
func (r *ranges) add(b Block) {
	if b.Starts != nil && r.stored == nil {
		r.stored = make([]int64, len(r.least))
	}
	for k, c := range b.Index {
		r.stored[c]++
		r.see(int(c), b.Values[k])
	}
	least, greatest := r.least, r.greatest[:len(r.least)]
	for rest := b.Dense; len(rest) > 0; rest = rest[len(least):] {
		for c, v := range rest[:len(least)] {
			if !(v >= least[c] && v <= greatest[c]) {
				r.see(c, v)
			}
		}
	}
}

func (r *ranges) see(c int, v float32) {
	if v < r.least[c] {
		r.least[c] = v
	}
	if v > r.greatest[c] {
		r.greatest[c] = v
	}
	if missing(v) {
		r.absent[c]++
	}
}

// describe fills in what is known of column c, in a table of so many rows.
func (r *ranges) describe(to *Column, c, rows int) {
	least, greatest := r.least[c], r.greatest[c]
	if r.stored != nil && r.stored[c] < int64(rows) {
		least, greatest = min(least, 0), max(greatest, 0)
	}
	to.Missing, to.Min, to.Max = int(r.absent[c]), 0, 0
	// A zero loses its sign, which would hang on the order of the rows.
	if least <= greatest && least != 0 {
		to.Min = least
	}
	if least <= greatest && greatest != 0 {
		to.Max = greatest
	}
}

// magnitude is the largest absolute value of column c, or 0.
func (r *ranges) magnitude(c int) float32 { return max(0, -r.least[c], r.greatest[c]) }

// merge adds the ranges of fewer or as many columns.
func (r *ranges) merge(other *ranges) {
	for c := range other.least {
		r.least[c], r.greatest[c] = min(r.least[c], other.least[c]), max(r.greatest[c], other.greatest[c])
		r.absent[c] += other.absent[c]
	}
	for c, n := range other.stored {
		r.stored[c] += n
	}
}

// total makes the ranges those of all ranks. It is collective.
func (r *ranges) total(s *worker.Session) error {
	if err := s.AllSum(kernels.Of(r.absent), kernels.Of(r.stored)); err != nil {
		return err
	}
	return extremes(s, kernels.Of(r.least), kernels.Of(r.greatest))
}
