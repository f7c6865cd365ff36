package predict

import (
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Strange returns a warning if the values in the first input rows are on a very different scale from the training
// data, and "" otherwise. It skips the check if those rows already have predictions. It also skips tabular models,
// because a table may be sorted, so its first rows are rarely representative.
func (w *Worker) Strange() (string, error) {
	if w.plan.Tabular || w.plan.Rows == 0 || w.plan.Done(0) {
		return "", nil
	}
	before, err := bundle.Baseline(w.plan.Bundle, w.plan.Version)
	if err != nil || before == nil {
		return "", err
	}
	in, err := w.plan.tensors(w.cells, 0)
	if err != nil {
		return "", nil // computing the part will report the error with its row
	}
	return baseline.Strange(before, in), nil
}
