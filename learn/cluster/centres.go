package cluster

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// centres are points to which the distances of rows are taken.
type centres struct {
	k, d    int
	rows    []float32 // k × d
	turned  []float32 // d × k
	squares []float64 // of their lengths
	bias    []float32 // with it, a row's product with a centre is (|row|² − distance²)/2
}

// set makes the centres those in rows, which it keeps.
func (c *centres) set(rows []float32, d int) {
	k := len(rows) / d
	c.k, c.d, c.rows = k, d, rows
	c.turned, c.squares, c.bias = matrix.Grown(&c.turned, k*d), matrix.Grown(&c.squares, k), matrix.Grown(&c.bias, k)
	clear(c.squares)
	const stretch = 256 // columns, whose part of turned stays in the cache
	for from := 0; from < d; from += stretch {
		for i := range k {
			square := c.squares[i]
			for j, v := range rows[i*d:][from:min(from+stretch, d)] {
				c.turned[(from+j)*k+i] = v
				square += float64(v) * float64(v)
			}
			c.squares[i] = square
		}
	}
	for i, square := range c.squares {
		c.bias[i] = float32(-square / 2)
	}
}

// distance is the squared distance of a row to a centre. It defines which centre is the nearest.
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

// scores returns the products of a block's rows with all centres, plus the bias.
func (c *centres) scores(t *matrix.Thread, b *table.Block) []float32 {
	scores := matrix.Grown(&t.Scores, b.Rows*c.k)
	t.Times(b, c.turned, c.k, c.bias, scores)
	return scores
}

// rounding bounds the error of a squared distance that comes from scores, relative to the sum of both squared lengths.
// It holds for any order of a sum of so many terms in float32.
func rounding(terms int) float64 { return float64(terms+8) * 0x1p-23 }

// underflow bounds what products lose that are too small for float32.
const underflow = 1e-36

// estimate is a row's squared distance to a centre, from its score unless rounding would make much of it.
func (c *centres) estimate(b *table.Block, row, centre int, square float64, terms int, score float32) float64 {
	if far := square - 2*float64(score); far > 4*rounding(terms)*(square+c.squares[centre])+underflow {
		return far
	}
	return c.distance(b, row, centre)
}

// nearest returns the first of the centres with the least distance from a row, whose squared length is square.
// All others are further by at least the margin. The scores decide, except between centres that rounding may have swapped.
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

// length returns a row's squared length, and how many terms its products have.
func length(b *table.Block, columns, row int) (square float64, terms int) {
	_, values := matrix.Row(b, columns, row)
	return float64(vec.SumSquares(values)), len(values)
}
