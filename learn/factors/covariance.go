package factors

import (
	"math"

	"gonum.org/v1/gonum/floats"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// exact finds the principal components by computing the full covariance matrix and its leading eigenvectors. This
// counts as one training step. It is collective.
func (p *problem) exact() error {
	d, k := p.rows.Columns, p.Components
	covariance, err := p.covariance()
	if err != nil {
		return err
	}
	decomposed := covariance
	if p.Uncentred {
		decomposed = make([]float64, d*d)
		for i, mean := range p.moments.Mean {
			floats.AddScaledTo(decomposed[i*d:][:d], covariance[i*d:][:d], mean, p.moments.Mean)
		}
	}
	values, vectors, err := leading(decomposed, d, k)
	if err != nil {
		return err
	}
	if p.Uncentred {
		image := make([]float64, d)
		for c, v := range vectors {
			multiply(image, covariance, v)
			values[c] = floats.Dot(image, v)
		}
	}
	return p.state.Step(func() worker.Progress {
		for c, v := range vectors {
			for j := range v {
				p.axes[j*k+c] = float32(v[j])
			}
		}
		copy(p.variances, values)
		*p.position = position{Passes: 1, Finished: true, Converged: true}
		return p.progress(values)
	})
}

// covariance returns the weighted covariance matrix of the columns. It is collective.
func (p *problem) covariance() ([]float64, error) {
	d := p.rows.Columns
	sums, scale := p.rows.Integers(diagonal(d, d)), make([]float64, d)
	for j, size := range p.sizes {
		scale[j] = matrix.Fitting(math.Sqrt(p.moments.Weight)*size) / (1 << 31) // a sum of products is scaled by two of these factors
	}
	err := p.rows.Each(sums.Threads, func(t *matrix.Thread, block int) {
		add := func(i int, row []float32) {
			to, scale := sums.Parts[t.Number][diagonal(d, i):][:len(row)], scale[i:][:len(row)]
			for j, v := range row {
				to[j] += int64(float64(v) * scale[0] * scale[j])
			}
		}
		if b := t.Shifted(&p.rows.Blocks[block], p.shift); matrix.Sparse(b) {
			sparseTriangle(t, b, d, add)
		} else {
			denseTriangle(t, b, d, add)
		}
	})
	if err != nil {
		return nil, err
	}
	totals, err := sums.Total(p.rows)
	if err != nil {
		return nil, err
	}
	c := make([]float64, d*d)
	for i := range d {
		for at, total := range totals[diagonal(d, i):diagonal(d, i+1)] {
			j := i + at
			v := float64(total)/(scale[i]*scale[j]*p.moments.Weight) - p.mean[i]*p.mean[j]
			c[i*d+j], c[j*d+i] = v, v
		}
	}
	return c, nil
}

// diagonal returns the offset of row i in a packed upper triangle with d columns.
func diagonal(d, i int) int { return i*d - i*(i-1)/2 }

// panel is the number of rows of the covariance matrix that denseTriangle computes with one matrix multiplication.
// Only the upper triangle is needed, so the part of each product that lies below the diagonal is wasted work.
const panel = 96

// denseTriangle computes the upper triangle of the weighted Gram matrix bᵀ·weights·b of a dense block. It passes
// each row to add, starting at the diagonal element.
func denseTriangle(t *matrix.Thread, b *table.Block, d int, add func(i int, row []float32)) {
	for first := 0; first < d; first += panel {
		m, n := min(panel, d-first), d-first
		left, part := matrix.Grown(&t.Spare, b.Rows*m), matrix.Grown(&t.Scores, m*n)
		for i := range b.Rows {
			vec.Scale(left[i*m:][:m], b.Dense[i*d+first:], float32(matrix.Weight(b, i)))
		}
		gemm.Multiply(&t.Space, gemm.Product{M: m, N: n, K: b.Rows, TransA: true, Alpha: 1, A: left, LDA: m, B: b.Dense[first:], LDB: d, C: part, LDC: n})
		for i := range m {
			add(first+i, part[i*n:][i:n])
		}
	}
}

// sparseTriangle computes the upper triangle of the weighted Gram matrix of a sparse block, as denseTriangle does
// for a dense one. A row's cost is quadratic in its number of stored values.
func sparseTriangle(t *matrix.Thread, b *table.Block, d int, add func(i int, row []float32)) {
	part := matrix.Grown(&t.Scores, diagonal(d, d))
	clear(part)
	for row := range b.Rows {
		index, values := matrix.Row(b, d, row)
		for at, i := range index {
			factor := float32(matrix.Weight(b, row)) * values[at]
			for other := at; other < len(index); other++ {
				low, high := int(min(i, index[other])), int(max(i, index[other]))
				part[diagonal(d, low)+high-low] += factor * values[other]
			}
		}
	}
	for i := range d {
		add(i, part[diagonal(d, i):diagonal(d, i+1)])
	}
}
