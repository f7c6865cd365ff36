package evaluate

import (
	"math"

	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// A Metric is a measure of model quality.
type Metric string

// Regressions are scored by root mean squared error. Classifiers are scored by accuracy and, if they output
// probabilities, by log loss and the area under the ROC curve.
const (
	Accuracy Metric = "accuracy"
	RMSE     Metric = "rmse"
	LogLoss  Metric = "log_loss"
	AUC      Metric = "auc"
)

// Scores holds a model's score on each row of a test set.
type Scores struct {
	Metric Metric            // Accuracy or RMSE
	Rows   []float64         // 1 for right and 0 for wrong, or the squared error
	Unseen []*tabular.Unseen // categories in the test set that were not seen in training
	Notes  []string          // notes on how the rows were parsed

	// StoredLabels is true if the label column has a duration type but the model was not trained on seconds. The
	// labels were then read as the raw integers in the file, without conversion to seconds.
	StoredLabels bool

	probabilities []float32 // (rows, classes); nil if the model has none
	classes       []int     // the true class of each row; -1 if the model doesn't have it
}

// Of returns the model's main metric, accuracy or RMSE, over the test rows in group g.
func (s Scores) Of(g Group) float64 { return s.By(s.Metric, g) }

// By returns a metric over a group's rows. It returns NaN if the model doesn't have that metric, and for the
// AUC of rows that all have one class.
func (s Scores) By(m Metric, g Group) float64 {
	mean := func(of func(row int) float64) (sum float64) {
		for _, row := range g.Rows {
			sum += of(row)
		}
		return sum / float64(len(g.Rows))
	}
	score, width := func(row int) float64 { return s.Rows[row] }, len(s.probabilities)/max(len(s.Rows), 1)
	switch {
	case m == s.Metric && m == RMSE:
		return math.Sqrt(mean(score))
	case m == s.Metric:
		return mean(score)
	case m == LogLoss && width > 0:
		return mean(func(row int) float64 {
			if s.classes[row] < 0 {
				return metric.LogLoss(0)
			}
			return metric.LogLoss(s.probabilities[row*width+s.classes[row]])
		})
	case m == AUC && width > 0:
		var probabilities []float32
		var classes []int
		for _, row := range g.Rows {
			if s.classes[row] >= 0 {
				probabilities, classes = append(probabilities, s.probabilities[row*width:][:width]...), append(classes, s.classes[row])
			}
		}
		return metric.ClassAUC(probabilities, width, classes, nil)
	}
	return math.NaN()
}
