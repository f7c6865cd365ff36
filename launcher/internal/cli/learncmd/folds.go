package learncmd

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// crossValidation is the result of --cross-validate.
type crossValidation struct {
	Folds   int                   `json:"folds"`
	Metrics map[string]foldMetric `json:"metrics"`
}

// foldMetric summarizes one metric over the held-out folds. Values omits folds in which the metric is undefined,
// such as the AUC of a fold with a single class.
type foldMetric struct {
	Mean   float64   `json:"mean"`
	Std    float64   `json:"std"` // population standard deviation, NumPy's default
	Values []float64 `json:"values"`
}

// crossValidate trains a model for each fold and evaluates it on the held-out rows. Each model's preprocessing and
// class weights are derived from its own training rows.
func (l *learnOptions) crossValidate(s *worker.Session, t *table.Table) (*crossValidation, error) {
	folds, err := t.Folds(s, l.folds, l.seed)
	if err != nil {
		return nil, err
	}
	values := map[string][]float64{}
	for i, fold := range folds {
		s.Log("cross-validation: fold %d of %d", i+1, len(folds))
		in := &fitState{train: fold.Train, held: fold.Held, seed: l.seed, trial: true}
		if err := l.fit(s, in); err != nil {
			return nil, fmt.Errorf("fold %d of %d: %w", i+1, len(folds), err)
		}
		for name, value := range in.result.Metrics {
			if name, held := strings.CutPrefix(name, "val_"); held && !math.IsNaN(value) && !math.IsInf(value, 0) {
				values[name] = append(values[name], value)
			}
		}
	}
	result := &crossValidation{Folds: len(folds), Metrics: map[string]foldMetric{}}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		result.Metrics[name] = summarizeFolds(values[name])
	}
	return result, nil
}

func summarizeFolds(values []float64) foldMetric {
	m, n := foldMetric{Values: values}, float64(len(values))
	for _, value := range values {
		m.Mean += value
	}
	m.Mean /= n
	for _, value := range values {
		m.Std += (value - m.Mean) * (value - m.Mean)
	}
	m.Std = math.Sqrt(m.Std / n)
	return m
}

// writeText appends the mean and standard deviation of each cross-validation metric to text. It does nothing if c
// is nil.
func (c *crossValidation) writeText(text *strings.Builder) {
	if c == nil {
		return
	}
	fmt.Fprintf(text, "cross-validation in %d folds, mean ± standard deviation\n", c.Folds)
	names, width := slices.Sorted(maps.Keys(c.Metrics)), 0
	for _, name := range names {
		width = max(width, len(name))
	}
	for _, name := range names {
		m := c.Metrics[name]
		fmt.Fprintf(text, "  %-*s  %.6g ± %.3g", width, name, m.Mean, m.Std)
		if len(m.Values) < c.Folds {
			fmt.Fprintf(text, " (defined in only %d of the folds)", len(m.Values))
		}
		text.WriteString("\n")
	}
}
