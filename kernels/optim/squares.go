package optim

import "math"

// lanes is the number of partial sums in a Squares. It is the same on every CPU, so the order of additions and the
// result are too.
const lanes = 32

// Squares accumulates a sum of squares in float64, where the square of a float32 is exact. The zero value is an
// empty sum. The result depends on the values and on how they are split across calls to Add, but not on the CPU.
type Squares struct{ sums [lanes]float64 }

// Add adds the squares of x.
func (s *Squares) Add(x []float32) { active.squares(x, &s.sums) }

// Sum returns the sum so far.
func (s *Squares) Sum() float64 {
	sums := s.sums
	for n := lanes / 2; n > 0; n /= 2 {
		for i := range n {
			sums[i] += sums[i+n]
		}
	}
	return sums[0]
}

// Norm returns the square root of Sum.
func (s *Squares) Norm() float64 { return math.Sqrt(s.Sum()) }
