package predict

import (
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Strange says what about the first rows is far from what the model was trained with, if they are
// still to be computed. It says nothing of a table, whose first rows are seldom like all: it may be sorted.
func (w *Worker) Strange() (string, error) {
	if w.plan.Tabular || w.plan.Rows == 0 || w.plan.Done(0) {
		return "", nil
	}
	before, err := bundle.Baseline(w.plan.Bundle, w.plan.Version)
	if err != nil || before == nil {
		return "", err
	}
	in, err := w.source.read(0)
	if err != nil {
		return "", nil // the work itself says so, with the row
	}
	return baseline.Strange(before, in), nil
}
