package table

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// ranges holds the minimum, maximum and missing count of each column.
type ranges struct {
	least, greatest []float32
	absent          []int64 // number of missing (NaN) values
	stored          []int64 // number of values stored in sparse blocks; nil if there was no sparse block
}

// grow extends r with empty ranges until it covers the given number of columns.
func (r *ranges) grow(columns int) {
	for len(r.least) < columns {
		r.least, r.greatest = append(r.least, float32(math.Inf(1))), append(r.greatest, float32(math.Inf(-1)))
		r.absent = append(r.absent, 0)
	}
	if r.stored != nil {
		r.stored = append(r.stored, make([]int64, len(r.least)-len(r.stored))...)
	}
}

// add updates the ranges with b. They must already have been grown to cover its columns.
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

// describe fills in the statistics of column c for a table with the given number of rows.
func (r *ranges) describe(to *Column, c, rows int) {
	least, greatest := r.least[c], r.greatest[c]
	if r.stored != nil && r.stored[c] < int64(rows) {
		least, greatest = min(least, 0), max(greatest, 0)
	}
	to.Missing, to.Min, to.Max = int(r.absent[c]), 0, 0
	// Drop the sign of a zero, which would depend on the row order.
	if least <= greatest && least != 0 {
		to.Min = least
	}
	if least <= greatest && greatest != 0 {
		to.Max = greatest
	}
}

// magnitude returns the largest absolute value in column c, or 0 if it has no values.
func (r *ranges) magnitude(c int) float32 { return max(0, -r.least[c], r.greatest[c]) }

// merge adds the ranges of other, which must not have more columns than r.
func (r *ranges) merge(other *ranges) {
	for c := range other.least {
		r.least[c], r.greatest[c] = min(r.least[c], other.least[c]), max(r.greatest[c], other.greatest[c])
		r.absent[c] += other.absent[c]
	}
	for c, n := range other.stored {
		r.stored[c] += n
	}
}

// total combines the column ranges and counts of all ranks, with an all-reduce. It is collective.
func (r *ranges) total(s *worker.Session) error {
	if err := s.AllSum(kernels.Of(r.absent), kernels.Of(r.stored)); err != nil {
		return err
	}
	return extremes(s, kernels.Of(r.least), kernels.Of(r.greatest))
}
