package evaluate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/serving/internal/testset"
	"github.com/gorun-ml/gorun/serving/predict"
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

func scoreClassifier(set *testset.Set, p *testset.Predictions) (Scores, error) {
	want, err := set.Classes(p)
	if err != nil {
		return Scores{}, err
	}
	s := Scores{Metric: Accuracy, Rows: make([]float64, len(want)), Unseen: p.Unseen, Notes: p.Notes}
	for row, class := range want {
		s.classes = append(s.classes, class.Index)
		if class.Is(p.Classes[row]) {
			s.Rows[row] = 1
		}
	}
	if len(p.Probabilities) == len(want)*len(p.Decoder.Classes) {
		s.probabilities = p.Probabilities
	}
	for i, x := range s.probabilities {
		if x != x { // a missing prediction counts as wrong
			s.probabilities[i] = 0
		}
	}
	return s, nil
}

func scoreRegression(set *testset.Set, p *testset.Predictions) (Scores, error) {
	want, path, column, err := set.Targets(len(p.Numbers))
	if err != nil {
		return Scores{}, err
	}
	s := Scores{Metric: RMSE, Unseen: p.Unseen, Notes: p.Notes}
	if t := set.Prepared.Table; t == nil || t.Spellings[t.Target].Unit != tablefile.Seconds {
		s.StoredLabels = predict.DurationColumn(path, column) != ""
	}
	for row, got := range p.Numbers {
		if len(got) != 1 {
			return Scores{}, errors.New("it predicts several numbers per row: only a class, class scores, or one number per row can be tested")
		}
		if math.IsNaN(got[0]) || math.IsInf(got[0], 0) {
			return Scores{}, fmt.Errorf("it predicts %v for row %d of %s", got[0], row+1, set.Test)
		}
		s.Rows = append(s.Rows, (got[0]-want[row])*(got[0]-want[row]))
	}
	return s, nil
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
