package cluster

import (
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// space holds the rows to cluster and their column statistics. The field shift holds per-column offsets that are
// subtracted from the rows to preserve float32 precision. Cluster centers are expressed in those shifted
// coordinates.
type space struct {
	*matrix.Rows
	shift    matrix.Shift
	local    bool      // every rank holds all the rows
	weight   float64   // total weight of all rows
	squares  float64   // weighted sum of the rows' squared norms
	variance float64   // mean column variance
	scale    []float64 // fixed-point scale for each column's weighted values, followed by the scale for weights
}

// newSpace prepares rows for clustering, given their column statistics m. Cluster sums are accumulated as integers,
// so it chooses a fixed-point scale for each column. By the Cauchy-Schwarz inequality, no sum of a column's scaled
// values then exceeds 2⁶¹.
func newSpace(rows *matrix.Rows, m matrix.Moments) *space {
	d := rows.Columns
	s := &space{Rows: rows, weight: m.Weight, scale: make([]float64, d+1)}
	var mean []float64
	s.shift, mean = m.Shift()
	for j, variance := range m.Variance {
		square := variance + mean[j]*mean[j]
		s.squares += square * m.Weight
		s.variance += variance / float64(d)
	}
	for j, size := range m.Sizes() {
		s.scale[j] = matrix.Fitting(m.Weight * size)
	}
	s.scale[d] = matrix.Fitting(m.Weight)
	return s
}

// add adds a weighted row of b to a cluster's sums if sign is 1, and subtracts it if sign is −1. Each cluster has
// one sum per column, followed by the sum of its weights. The sums are integers, so they don't depend on the order
// of the rows, and subtracting a row exactly undoes adding it.
func (s *space) add(sums []int64, cluster int, b *table.Block, row int, sign float64) {
	d, w := s.Columns, sign*matrix.Weight(b, row)
	to := sums[cluster*(d+1):][:d+1]
	to[d] += int64(w * s.scale[d])
	index, values := matrix.Row(b, d, row)
	if matrix.Sparse(b) {
		for at, j := range index {
			to[j] += int64(float64(values[at]) * w * s.scale[j])
		}
		return
	}
	to, scale := to[:len(values)], s.scale[:len(values)]
	for j, v := range values {
		to[j] += int64(float64(v) * w * scale[j])
	}
}

// mean computes a cluster's mean from sums and writes it to centre. It returns the cluster's weight and the squared
// norm of the mean. If the weight is 0, centre is left unchanged.
func (s *space) mean(sums []int64, cluster int, centre []float32) (weight, square float64) {
	d := s.Columns
	from := sums[cluster*(d+1):][:d+1]
	if from[d] == 0 {
		return 0, 0
	}
	weight = float64(from[d]) / s.scale[d]
	for j := range centre[:d] {
		v := float64(from[j]) / (s.scale[j] * weight)
		centre[j], square = float32(v), square+v*v
	}
	return weight, square
}
