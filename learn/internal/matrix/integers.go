package matrix

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
)

// Fitting returns the fixed-point scale for a sum whose magnitude is at most bound. That is the largest power of
// two for which scale × bound is below 2⁶¹. Terms multiplied by the scale can be summed as int64. Such a sum is
// independent of order, and cheaper than the exact floating-point sum of a [Pass].
func Fitting(bound float64) float64 {
	_, exponent := math.Frexp(bound)
	return math.Ldexp(1, 61-exponent)
}

// Integers is a vector of integer sums, with one partial vector per thread.
type Integers struct {
	Threads []*Thread
	Parts   [][]int64
}

// Integers returns a vector of n integer sums, initialized to 0, and the threads that accumulate it.
func (r *Rows) Integers(n int) Integers {
	sums := Integers{Threads: r.Threads(n)}
	for range sums.Threads {
		sums.Parts = append(sums.Parts, make([]int64, n))
	}
	return sums
}

// Merge sets total to the sum of the per-thread vectors. total may be Parts[0].
func (s Integers) Merge(total []int64) {
	copy(total, s.Parts[0])
	for _, part := range s.Parts[1:] {
		for i, v := range part {
			total[i] += v
		}
	}
}

// Total returns the sums over all threads and ranks, stored in Parts[0]. It is collective.
func (s Integers) Total(r *Rows) ([]int64, error) {
	s.Merge(s.Parts[0])
	return s.Parts[0], r.Session.AllSum(kernels.Of(s.Parts[0]))
}
