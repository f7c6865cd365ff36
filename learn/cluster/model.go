package cluster

import (
	"slices"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Model is a fitted k-means model. Its fields are informational: changing them does not affect predictions.
type Model struct {
	Columns    []string
	Sizes      []float64 // total row weight of each cluster
	Inertia    float64   // weighted sum of squared distances from rows to their nearest centers
	Iterations int
	Converged  bool

	affine matrix.Affine
}

func (s *space) model(at *position, rows []float32, sizes []float64) *Model {
	var c centres
	c.set(rows, s.Columns)
	return &Model{
		Columns: matrix.Names(s.Table), Sizes: slices.Clone(sizes), Inertia: at.Inertia, Iterations: int(at.Iterations), Converged: at.Converged,
		affine: matrix.Affine{Shift: s.shift, Weights: c.transposed, Bias: c.bias},
	}
}

// Outputs returns the number of clusters.
func (m *Model) Outputs() int { return len(m.affine.Bias) }

// Centre returns the center of a cluster, with one coordinate per column.
func (m *Model) Centre(cluster int) []float64 {
	k := m.Outputs()
	centre := make([]float64, len(m.affine.Weights)/k)
	for j := range centre {
		centre[j] = m.affine.Shift.At(j) + float64(m.affine.Weights[j*k:][:k][cluster])
	}
	return centre
}

// Predict writes one score per row and cluster to scores, in row-major order. The nearest center has the highest
// score, and two scores of a row differ by half the difference of the squared distances. It is safe for concurrent
// use.
func (m *Model) Predict(b table.Block, scores []float32) { m.affine.Predict(&b, scores) }

// ONNX returns a graph that computes the same scores as Predict.
func (m *Model) ONNX() (*onnx.Model, error) { return m.affine.ONNX("kmeans") }

// Link returns learn.Nearest: the prediction is the nearest cluster.
func (m *Model) Link() learn.Link { return learn.Nearest }

// Metrics returns inertia, clusters, iterations and converged (1 or 0).
func (m *Model) Metrics() map[string]float64 {
	metrics := map[string]float64{"inertia": m.Inertia, "clusters": float64(m.Outputs()), "iterations": float64(m.Iterations), "converged": 0}
	if m.Converged {
		metrics["converged"] = 1
	}
	return metrics
}
