package linear

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/internal/classify"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// scores holds a linear model's loss and error on a table, as weighted means over the rows.
type scores struct {
	Loss  float64
	Error float64 // misclassification rate, or mean squared error
}

func checkValidation(valid, t *table.Table) error {
	const what = "the validation table"
	if valid.Rows() == 0 {
		return matrix.Refuse("%s has no rows: hold out a larger share, or none", what)
	}
	if err := cmp.Or(matrix.Alike(valid, matrix.Names(t), what), matrix.Check(valid, "a linear model's validation")); err != nil {
		return err
	}
	want, _ := t.Target()
	if got, ok := valid.Target(); !ok || !slices.Equal(got.Categories, want.Categories) {
		return matrix.Refuse("%s lacks the target %q, or has different classes in it: open it with table.Options.Like", what, want.Name)
	}
	return nil
}

// scores evaluates the model with parameter vector x on the training table, and on the validation table if there is
// one. It is collective.
func (p *problem) scores(x []float64) (training, valid scores, err error) {
	p.place(x)
	if training, err = p.measure(p.rows); err != nil || p.valid == nil {
		return training, valid, err
	}
	valid, err = p.measure(p.valid)
	return training, valid, err
}

func (p *problem) measure(rows *matrix.Rows) (scores, error) {
	totals, err := rows.Pass(3).Run(func(t *matrix.Thread, block int) {
		b, z := p.score(t, &rows.Blocks[block])
		var weight, wrong float64
		for i := range b.Rows {
			if w := matrix.Weight(b, i); w > 0 {
				weight += w
				wrong += w * p.miss(z[i*p.k:][:p.k], float64(b.Target[i]))
			}
		}
		t.Sum.Add(0, []float64{weight, p.Loss.derive(t, b, z, p.intercept, p.Delta), wrong})
	})
	if err != nil {
		return scores{}, err
	}
	return scores{Loss: totals[1] / totals[0], Error: totals[2] / totals[0]}, nil
}

// classify adds the AUC and the log loss to a classifier's metrics. It is collective.
func (p *problem) classify(m *Model) error {
	if !p.Loss.Classifies() {
		return nil
	}
	measure := func(rows *matrix.Rows, prefix string) error {
		score := func(block int, scores []float32) { m.Predict(rows.Blocks[block], scores) }
		return classify.Measure(rows.Session, rows.Table, rows.Blocks, p.k, score, prefix, m.metrics)
	}
	if err := measure(p.rows, ""); err != nil || p.valid == nil {
		return err
	}
	return measure(p.valid, "val_")
}

// miss returns the prediction error of one row with target y: the squared error for regression, or 1 for a wrong
// class and 0 for the right one. z holds the row's raw scores without the intercept.
func (p *problem) miss(z []float32, y float64) float64 {
	class, top := 0, float64(z[0])+p.intercept[0]
	switch p.Loss {
	case Squared, Huber:
		return (top - y) * (top - y)
	case Poisson:
		off := math.Exp(top) - y
		return off * off
	case Logistic:
		if top > 0 {
			class = 1
		}
	}
	for c := 1; c < len(z); c++ {
		if score := float64(z[c]) + p.intercept[c]; score > top {
			class, top = c, score
		}
	}
	if class == int(y) {
		return 0
	}
	return 1
}

// note adds the loss and the accuracy or RMSE to metrics, with prefix before each name. It adds nothing if the loss
// is NaN.
func (s scores) note(metrics map[string]float64, prefix string, l Loss) {
	if math.IsNaN(s.Loss) {
		return
	}
	metrics[prefix+"loss"] = s.Loss
	if l.Classifies() {
		metrics[prefix+"accuracy"] = 1 - s.Error
	} else {
		metrics[prefix+"rmse"] = math.Sqrt(s.Error)
	}
}
