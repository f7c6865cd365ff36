package cluster

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// centres holds the cluster centers, in the layouts that distance computations need.
type centres struct {
	k, d       int
	rows       []float32 // k × d
	transposed []float32 // the transpose of rows, d × k
	squares    []float64 // squared norm of each center
	bias       []float32 // -|center|²/2, so that row·center + bias = (|row|² − distance²)/2
}

// set replaces the centers with rows, a row-major matrix with one center of d coordinates per row. It retains the
// slice.
func (c *centres) set(rows []float32, d int) {
	k := len(rows) / d
	c.k, c.d, c.rows = k, d, rows
	c.transposed, c.squares, c.bias = matrix.Grown(&c.transposed, k*d), matrix.Grown(&c.squares, k), matrix.Grown(&c.bias, k)
	clear(c.squares)
	const stretch = 256 // columns per tile, so that a tile of the transpose stays in the CPU cache
	for from := 0; from < d; from += stretch {
		for i := range k {
			square := c.squares[i]
			for j, v := range rows[i*d:][from:min(from+stretch, d)] {
				c.transposed[(from+j)*k+i] = v
				square += float64(v) * float64(v)
			}
			c.squares[i] = square
		}
	}
	for i, square := range c.squares {
		c.bias[i] = float32(-square / 2)
	}
}

// distance returns the squared distance from a row of b to a center, in float64. This value, not the faster float32
// score, decides which center is nearest.
func (c *centres) distance(b *table.Block, row, centre int) (sum float64) {
	index, values := matrix.Row(b, c.d, row)
	to := c.rows[centre*c.d:][:c.d]
	if !matrix.Sparse(b) {
		return between(values, to)
	}
	rest := c.squares[centre]
	for at, j := range index {
		v := float64(to[j])
		off := float64(values[at]) - v
		sum, rest = sum+off*off, rest-v*v
	}
	if rest < float64(len(index)+8)*0x1p-51*c.squares[centre] { // rounding: the centre has no other columns
		return sum
	}
	return sum + rest
}

func between(x, y []float32) (sum float64) {
	y = y[:len(x)]
	for j, v := range x {
		off := float64(v) - float64(y[j])
		sum += off * off
	}
	return sum
}

// scores returns row·center + bias for each row of b and each center, as a rows × k matrix in t's scratch memory. A
// nearer center has a higher score.
func (c *centres) scores(t *matrix.Thread, b *table.Block) []float32 {
	scores := matrix.Grown(&t.Scores, b.Rows*c.k)
	t.Times(b, c.transposed, c.k, c.bias, scores)
	return scores
}

// rounding returns a bound on the relative rounding error of a squared distance that is derived from a float32
// score (see centres.scores). The absolute error is at most the result times ‖row‖² + ‖center‖². The bound holds
// for a dot product with the given number of terms, summed in any order.
func rounding(terms int) float64 { return float64(terms+8) * 0x1p-23 }

// underflow bounds the absolute error that float32 underflow in a dot product adds to a squared distance.
const underflow = 1e-36

// estimate returns the squared distance from a row of b to a center. The parameter square is the row's squared
// norm, and score is its result from centres.scores for that center. The distance is normally square − 2·score, but
// is computed directly if the rounding error of that formula would be significant.
func (c *centres) estimate(b *table.Block, row, centre int, square float64, terms int, score float32) float64 {
	if far := square - 2*float64(score); far > 4*rounding(terms)*(square+c.squares[centre])+underflow {
		return far
	}
	return c.distance(b, row, centre)
}

// nearest returns the index of the center that is closest to a row of b, the lowest in case of a tie. It also
// returns a margin: every other center is at least that much farther away. The parameter square is the row's
// squared norm. Exact distances are computed only for centers whose float32 scores are within rounding error of the
// best.
func (c *centres) nearest(b *table.Block, row int, square float64, terms int, scores []float32) (centre int, margin float64) {
	slack := rounding(terms)
	base := (1-slack)*square - underflow
	least := func(i int) float64 { return base - 2*float64(scores[i]) - slack*c.squares[i] }
	first, second := math.Inf(1), math.Inf(1)
	for i := range scores {
		if low := least(i); low < second {
			second = low
			if low < first {
				centre, first, second = i, low, first
			}
		}
	}
	most := first + 2*(slack*(square+c.squares[centre])+underflow)
	if most < second {
		return centre, math.Sqrt(second) - math.Sqrt(max(most, 0))
	}
	best := math.Inf(1)
	for i := range scores {
		if least(i) <= most {
			if distance := c.distance(b, row, i); distance < best {
				centre, best = i, distance
			}
		}
	}
	return centre, 0
}

// length returns a row's squared norm and the number of terms in its dot products.
func length(b *table.Block, columns, row int) (square float64, terms int) {
	_, values := matrix.Row(b, columns, row)
	return float64(vec.SumSquares(values)), len(values)
}
