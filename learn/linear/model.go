package linear

import (
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Model is a fitted linear model. It gives each row one score per class with Softmax, and one score otherwise.
// Its fields are informational: changing them does not affect predictions.
type Model struct {
	Loss       Loss
	Columns    []string
	Intercept  []float64 // one per score
	Objective  float64   // final value of the objective that Fit minimized
	Iterations int
	Converged  bool

	affine  matrix.Affine
	metrics map[string]float64
}

func (p *problem) model(s *search, out *outcome) *Model {
	p.place(s.x)
	m := &Model{
		Loss: p.Loss, Columns: matrix.Names(p.rows.Table), Intercept: slices.Clone(p.intercept),
		Objective: s.Value * p.worth, Iterations: int(s.Iterations), Converged: s.Status == converged,
		affine: matrix.Affine{Shift: p.shift, Weights: p.coefficients},
	}
	for _, b := range p.intercept {
		m.affine.Bias = append(m.affine.Bias, float32(b))
	}
	used := 0
	for i, w := range p.coefficients {
		if w != 0 {
			m.Intercept[i%p.k] -= p.shift.At(i/p.k) * float64(w)
			used++
		}
	}
	m.metrics = map[string]float64{"objective": m.Objective, "iterations": float64(m.Iterations), "converged": 0, "nonzero": float64(used)}
	if m.Converged {
		m.metrics["converged"] = 1
	}
	out.Training.note(m.metrics, "", p.Loss)
	if p.valid != nil {
		out.Valid.note(m.metrics, "val_", p.Loss)
	}
	return m
}

// Outputs returns the number of raw scores that Predict writes per row: one per class with Softmax, and otherwise
// one.
func (m *Model) Outputs() int { return len(m.affine.Bias) }

// Coefficients returns the coefficients by column name: one per score, in the column's original units.
func (m *Model) Coefficients() map[string][]float32 {
	k, all := m.Outputs(), slices.Clone(m.affine.Weights)
	named := make(map[string][]float32, len(m.Columns))
	for j, name := range m.Columns {
		named[name] = all[j*k : (j+1)*k : (j+1)*k]
	}
	return named
}

// Predict writes the raw scores of a block's rows to scores, in row-major order. It is safe for concurrent use.
func (m *Model) Predict(b table.Block, scores []float32) { m.affine.Predict(&b, scores) }

// ONNX returns a graph that computes the same scores as Predict.
func (m *Model) ONNX() (*onnx.Model, error) { return m.affine.ONNX("linear") }

// Link returns the function that turns raw scores into predictions.
func (m *Model) Link() learn.Link {
	switch m.Loss {
	case Logistic:
		return learn.Logistic
	case Softmax:
		return learn.Softmax
	case Poisson:
		return learn.Exp
	}
	return learn.None
}

// Metrics returns objective, iterations, converged (1 or 0), nonzero (the number of nonzero coefficients), loss,
// and either rmse or accuracy, auc and log_loss. With a validation table, loss and the metrics after it are also
// reported with the prefix val_.
func (m *Model) Metrics() map[string]float64 { return maps.Clone(m.metrics) }
