package factors

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// A Model holds the leading components of a table, ordered by singular value. Its fields are informational:
// changing them does not affect predictions.
type Model struct {
	Columns []string
	Mean    []float64 // mean of each column
	// Variance is the sample variance along each component, including the factor n/(n − 1) for n rows.
	Variance []float64
	// Explained is the explained variance ratio: each component's fraction of the total variance.
	Explained []float64
	// Singular holds the singular values of the data matrix. Its rows are centered unless Options.Uncentred is set,
	// and multiplied by the square root of their weight.
	Singular  []float64
	Passes    int
	Converged bool

	axes   []float32 // columns × components
	affine matrix.Affine
}

func (p *problem) model() *Model {
	k, n := p.Components, float64(p.rows.Table.Rows())
	m := &Model{Columns: matrix.Names(p.rows.Table), Mean: slices.Clone(p.moments.Mean), Passes: int(p.Passes), Converged: p.Converged, axes: signed(p.axes, k)}
	m.affine = matrix.Affine{Shift: p.shift, Weights: m.axes}
	// gross holds the variance that each component would have if the columns' contributions to it did not cancel
	// each other. The rounding error of a component's variance is a small fraction of this, so a variance below
	// that level is treated as 0.
	gross := make([]float64, k)
	for i, v := range m.axes {
		gross[i%k] += float64(v) * float64(v) * (p.moments.Variance[i/k] + p.mean[i/k]*p.mean[i/k])
	}
	total, along := sum(p.moments.Variance), tall{m.axes, k}.project(p.moments.Mean)
	factors := make([]float64, k)
	for c, variance := range p.variances {
		if variance <= 1e-6*gross[c]+1e-15*total || total == 0 {
			variance = 0
		} else {
			factors[c] = math.Sqrt((n - 1) / n / variance)
		}
		m.Variance, m.Explained = append(m.Variance, variance*n/(n-1)), append(m.Explained, variance/cmp.Or(total, 1))
		if p.Uncentred {
			variance += along[c] * along[c]
		}
		m.Singular = append(m.Singular, math.Sqrt(variance*p.moments.Weight))
	}
	if p.Whiten {
		m.affine.Weights = make([]float32, len(m.axes))
		for i, v := range m.axes {
			m.affine.Weights[i] = float32(float64(v) * factors[i%k])
		}
	}
	origin := slices.Clone(p.mean) // of the projection, in shifted columns
	for j := 0; p.Uncentred && j < len(origin); j++ {
		origin[j] = -p.shift.At(j)
	}
	for _, v := range (tall{m.affine.Weights, k}).project(origin) {
		m.affine.Bias = append(m.affine.Bias, float32(-v))
	}
	return m
}

// signed returns a copy of axes, a row-major matrix with one principal component in each of its k columns. It flips
// the sign of each component as needed to make its largest-magnitude element positive.
func signed(axes []float32, k int) []float32 {
	largest := make([]float32, k)
	for row := range slices.Chunk(axes, k) {
		for c, v := range row {
			if v*v > largest[c]*largest[c] {
				largest[c] = v
			}
		}
	}
	axes = slices.Clone(axes)
	for row := range slices.Chunk(axes, k) {
		for c := range row {
			if largest[c] < 0 {
				row[c] = -row[c]
			}
		}
	}
	return axes
}

// Outputs returns the number of components.
func (m *Model) Outputs() int { return len(m.affine.Bias) }

// Component returns component c, with one element per column. It has unit norm, and its largest-magnitude element
// is positive.
func (m *Model) Component(c int) []float32 {
	var axis []float32
	for row := range slices.Chunk(m.axes, m.Outputs()) {
		axis = append(axis, row[c])
	}
	return axis
}

// Predict writes the projections of a block's rows to scores, in row-major order. It is safe for concurrent use.
func (m *Model) Predict(b table.Block, scores []float32) { m.affine.Predict(&b, scores) }

// Apply projects a table that has the same columns as the training table. The output columns are named component1,
// component2 and so on. The target and weights are preserved. It is collective.
func (m *Model) Apply(s *worker.Session, t *table.Table) (*table.Table, error) {
	if err := cmp.Or(matrix.Alike(t, m.Columns, "the table to project"), matrix.Check(t, "PCA")); err != nil {
		return nil, err
	}
	columns := make([]table.Column, m.Outputs())
	for c := range columns {
		columns[c].Name = fmt.Sprint("component", c+1)
	}
	digest := sha256.New()
	for _, v := range []kernels.Vector{kernels.Of(m.affine.Weights), kernels.Of(m.affine.Bias), kernels.Of(m.Mean)} {
		digest.Write(v.Bytes)
	}
	return t.Map(s, fmt.Sprintf("pca-%x", digest.Sum(nil)[:16]), columns, false, func(in table.Block, out *table.Block) {
		out.Dense = slices.Grow(out.Dense[:0], in.Rows*len(columns))[:in.Rows*len(columns)]
		m.Predict(in, out.Dense)
	})
}

// ONNX returns a graph that computes the same projections as Predict.
func (m *Model) ONNX() (*onnx.Model, error) { return m.affine.ONNX("pca") }

// Link returns learn.None: the projections are the model's output.
func (m *Model) Link() learn.Link { return learn.None }

// Metrics returns explained_variance (the ratio summed over all components), components, passes and converged (1 or
// 0).
func (m *Model) Metrics() map[string]float64 {
	metrics := map[string]float64{"explained_variance": sum(m.Explained), "components": float64(m.Outputs()), "passes": float64(m.Passes), "converged": 0}
	if m.Converged {
		metrics["converged"] = 1
	}
	return metrics
}
