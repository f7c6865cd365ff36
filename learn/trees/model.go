package trees

import (
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/forest"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/internal/classify"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Model is an ensemble of gradient-boosted trees. It implements learn.Model and is identical on all ranks.
type Model struct {
	forest  forest.Forest
	columns []string
	effects []effect // target encodings; each is an extra input column of the forest, after the table's columns
	link    learn.Link
	metrics map[string]float64
}

// ONNX returns the trees as a graph that computes raw scores.
func (m *Model) ONNX() (*onnx.Model, error) {
	graph, err := m.forest.ONNX()
	if err != nil || m.effects == nil {
		return graph, err
	}
	return lookUpEffects(graph, len(m.columns), m.effects)
}

// Link returns the function that turns raw scores into predictions.
func (m *Model) Link() learn.Link { return m.link }

// Metrics returns "trees" (the number of rounds) and the training "loss". It adds "accuracy", "auc" and "log_loss"
// for classification, "ndcg" (NDCG@10) for ranking, "coverage" for Quantile, and "mae" otherwise. Squared also adds
// "rmse". Validation metrics have the prefix "val_".
func (m *Model) Metrics() map[string]float64 { return maps.Clone(m.metrics) }

// Outputs returns the number of scores per row: the number of classes for Softmax, and otherwise 1.
func (m *Model) Outputs() int { return len(m.forest.Base) }

// Rounds returns the number of boosting rounds, which is the number of trees per score.
func (m *Model) Rounds() int { return len(m.forest.Trees) / m.Outputs() }

// Predict writes the raw scores of a block's rows to scores, in row-major order.
func (m *Model) Predict(b table.Block, scores []float32) {
	k := m.Outputs()
	if b.Starts == nil && m.effects == nil {
		m.forest.Predict(b.Dense, scores[:b.Rows*k])
		return
	}
	m.eachRow(b, func(r int, row []float32) { m.forest.Predict(row, scores[r*k:][:k]) })
}

// eachRow calls f with each row of b in the form that the forest expects: dense, and followed by the target-encoded
// columns (see effect).
func (m *Model) eachRow(b table.Block, f func(r int, row []float32)) {
	own := len(m.columns)
	row := make([]float32, m.forest.Columns)
	for r := range b.Rows {
		var index []int32
		if b.Starts == nil {
			copy(row, b.Dense[r*own:][:own])
		} else {
			index = b.Index[b.Starts[r]:b.Starts[r+1]]
		}
		for i, c := range index {
			row[c] = b.Values[int(b.Starts[r])+i]
		}
		for i, e := range m.effects {
			row[own+i] = e.of(level(row[e.column], e.levels()))[effectFolds]
		}
		f(r, row)
		for _, c := range index {
			row[c] = 0
		}
	}
}

// source maps an input column of the forest to a column of the table. A target-encoded column maps to the
// categorical column that it encodes.
func (m *Model) source(column int) int {
	if column < len(m.columns) {
		return column
	}
	return m.effects[column-len(m.columns)].column
}

// Importance is the feature importance of one column.
type Importance struct {
	Column string  `json:"column"`
	Gain   float64 `json:"gain"`   // total gain of the splits on the column
	Splits int     `json:"splits"` // number of splits on the column
}

// Importance returns the importance of each column, in the table's order.
func (m *Model) Importance() []Importance {
	all := make([]Importance, len(m.columns))
	for c, name := range m.columns {
		all[c].Column = name
	}
	for _, t := range m.forest.Trees {
		for _, n := range t.Nodes {
			if n.Feature >= 0 {
				of := &all[m.source(int(n.Feature))]
				of.Gain += n.Gain
				of.Splits++
			}
		}
	}
	return all
}

// SHAP writes the TreeSHAP contribution of each column to each raw score of a block. For each row and score, values
// receives one element per column followed by the expected score. These elements sum to the score.
func (m *Model) SHAP(b table.Block, values []float64) {
	own, all := len(m.columns)+1, m.forest.Columns+1
	widened := make([]float64, m.Outputs()*all)
	m.eachRow(b, func(r int, row []float32) {
		m.forest.SHAP(row, widened)
		for output := range m.Outputs() {
			from, to := widened[output*all:][:all], values[(r*m.Outputs()+output)*own:][:own]
			clear(to)
			for column, value := range from[:all-1] {
				to[m.source(column)] += value
			}
			to[own-1] = from[all-1]
		}
	})
}

// model builds the final Model from the completed rounds and computes its metrics. With early stopping, it keeps
// only the trees up to the best round. It is collective.
func (f *fitter) model() (*Model, error) {
	h := *f.history
	if f.o.Patience > 0 && h.best < len(h.rounds) {
		h.rounds = h.rounds[:h.best]
		f.training, f.validation = nil, nil // their scores are those of later rounds
	}
	m := &Model{effects: f.effects, link: h.link(), metrics: map[string]float64{"trees": float64(len(h.rounds))}}
	m.forest = forest.Forest{Base: h.base, Columns: len(f.grid.columns)}
	for _, c := range f.table.Columns() {
		m.columns, m.forest.Categories = append(m.columns, c.Name), append(m.forest.Categories, len(c.Categories))
	}
	m.columns = m.columns[:len(m.columns)-len(m.effects)]
	for _, l := range h.rounds {
		for output, t := range l.trees {
			m.forest.Trees = append(m.forest.Trees, f.grid.unbin(t, output))
		}
	}
	if !slices.ContainsFunc(m.forest.Trees, func(t forest.Tree) bool { return len(t.Nodes) > 1 }) {
		f.Log("no tree has a split, so the model gives every row the same answer: %s", f.o.whyNoSplit())
	}
	note := func(prefix, which string, t *table.Table, r *rows, of measure) (err error) {
		m.metrics[prefix+"loss"], m.metrics[prefix+h.second()] = of.loss, of.second
		if h.name == Squared {
			m.metrics[prefix+"rmse"] = math.Sqrt(of.loss)
		}
		if h.name != Logistic && h.name != Softmax {
			return nil
		}
		if r == nil {
			if r, err = f.open(t, which, &h); err != nil {
				return err
			}
		}
		return r.classify(f.executor, t, h.base, prefix, m.metrics)
	}
	last := h.rounds[len(h.rounds)-1]
	err := note("", "training", f.table, f.training, last.training)
	if err == nil && f.o.Validation != nil {
		err = note("val_", "validation", f.o.Validation, f.validation, last.validation)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// classify adds the AUC and the log loss of the rows' scores to metrics. It is collective.
func (r *rows) classify(t executor, of *table.Table, base []float64, prefix string, metrics map[string]float64) error {
	blocks := make([]table.Block, len(r.blocks))
	for i := range blocks {
		blocks[i] = r.blocks[i].Block
	}
	return classify.Measure(t.Session, of, blocks, len(base), func(block int, scores []float32) {
		b := &r.blocks[block]
		for i, score := range b.scores {
			scores[i%b.Rows*len(base)+i/b.Rows] = float32(base[i/b.Rows] + float64(score))
		}
	}, prefix, metrics)
}
