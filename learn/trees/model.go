package trees

import (
	"maps"
	"math"

	"github.com/gorun-ml/gorun/internal/forest"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Model is a sum of trees. It is a learn.Model, and alike on all ranks.
type Model struct {
	forest  forest.Forest
	columns []string
	link    learn.Link
	metrics map[string]float64
}

// ONNX returns the trees as a graph that computes raw scores.
func (m *Model) ONNX() (*onnx.Model, error) { return m.forest.ONNX() }

// Link says what the scores mean.
func (m *Model) Link() learn.Link { return m.link }

// Metrics has "trees", the number of rounds, and "loss" on the training rows. Beside it stand
// "accuracy" for classes, "ndcg" of the first 10 for ranking, and else "mae". Squared also has
// "rmse". The same of a validation table begin with "val_".
func (m *Model) Metrics() map[string]float64 { return maps.Clone(m.metrics) }

// Outputs is the number of scores of a row: the number of classes for Softmax, and else 1.
func (m *Model) Outputs() int { return len(m.forest.Base) }

// Rounds is the number of trees for each score.
func (m *Model) Rounds() int { return len(m.forest.Trees) / m.Outputs() }

// Predict writes the raw scores of a block, row after row.
func (m *Model) Predict(b table.Block, scores []float32) {
	k := m.Outputs()
	if b.Starts == nil {
		m.forest.Predict(b.Dense, scores[:b.Rows*k])
		return
	}
	m.eachRow(b, func(r int, row []float32) { m.forest.Predict(row, scores[r*k:][:k]) })
}

// eachRow calls f with the rows of a sparse block, spread out one at a time.
func (m *Model) eachRow(b table.Block, f func(r int, row []float32)) {
	row := make([]float32, len(m.columns))
	for r := range b.Rows {
		index := b.Index[b.Starts[r]:b.Starts[r+1]]
		for i, c := range index {
			row[c] = b.Values[int(b.Starts[r])+i]
		}
		f(r, row)
		for _, c := range index {
			row[c] = 0
		}
	}
}

// Importance says how much the trees rely on a column.
type Importance struct {
	Column string  `json:"column"`
	Gain   float64 `json:"gain"`   // the sum of the gains of its splits
	Splits int     `json:"splits"` // how many there are
}

// Importance has an entry for each column, in the table's order.
func (m *Model) Importance() []Importance {
	all := make([]Importance, len(m.columns))
	for c, name := range m.columns {
		all[c].Column = name
	}
	for _, t := range m.forest.Trees {
		for _, n := range t.Nodes {
			if n.Feature >= 0 {
				all[n.Feature].Gain += n.Gain
				all[n.Feature].Splits++
			}
		}
	}
	return all
}

// SHAP writes how much each column adds to each raw score of a block, by TreeSHAP. For each row
// and score, values gets a number for each column and then the expected score. Their sum is the score.
func (m *Model) SHAP(b table.Block, values []float64) {
	n := m.Outputs() * (len(m.columns) + 1)
	if b.Starts == nil {
		m.forest.SHAP(b.Dense, values[:b.Rows*n])
		return
	}
	m.eachRow(b, func(r int, row []float32) { m.forest.SHAP(row, values[r*n:][:n]) })
}

// model returns the trees of the history, with Patience only up to the best round.
func (f *fitting) model() *Model {
	h := f.history
	lessons := h.lessons
	if f.o.Patience > 0 {
		lessons = lessons[:h.best]
	}
	m := &Model{link: h.link(), metrics: map[string]float64{"trees": float64(len(lessons))}}
	m.forest = forest.Forest{Base: h.base, Columns: len(f.grid.columns)}
	for _, c := range f.table.Columns() {
		m.columns, m.forest.Categories = append(m.columns, c.Name), append(m.forest.Categories, len(c.Categories))
	}
	for _, l := range lessons {
		for output, t := range l.trees {
			m.forest.Trees = append(m.forest.Trees, f.grid.unbin(t, output))
		}
	}
	note := func(prefix string, of measure) {
		m.metrics[prefix+"loss"], m.metrics[prefix+h.second()] = of.loss, of.second
		if h.name == Squared {
			m.metrics[prefix+"rmse"] = math.Sqrt(of.loss)
		}
	}
	last := lessons[len(lessons)-1]
	if note("", last.training); f.o.Validation != nil {
		note("val_", last.validation)
	}
	return m
}
