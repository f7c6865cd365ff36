package evaluate

import (
	"context"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/testset"
	"github.com/gorun-ml/gorun/serving/predict"
)

// answers holds a model's prediction for each row of a test set.
type answers struct {
	decoder       *answer.Decoder // nil for a regression
	classes       []answer.Class
	probabilities []float32 // (rows, classes); too short if a batch had none
	numbers       []float64 // of a regression
}

// score runs a model on the test rows and compares its predictions with their labels.
func score(ctx context.Context, set *testset.Set, m serving.Engine) (Scores, error) {
	var a answers
	err := set.Batches(m, func(in []serving.Tensor) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		out, err := m.Run(in)
		if err != nil {
			return err
		}
		return a.add(set.Prepared.Labels, m, out)
	})
	switch {
	case err != nil:
		return Scores{}, err
	case a.decoder == nil:
		return a.squaredErrors(set)
	}
	return a.hits(set)
}

// add records the predictions of a batch. A model without labels whose first output is one number is a regression,
// whatever vectors it also returns.
func (a *answers) add(labels []string, m serving.Model, out []serving.Tensor) error {
	d, first := testset.Decoder(labels, m, out), out[0]
	if numeric.IsFloat(first.Type) && answer.Width(first.Shape) == 1 && (d == nil || d.Label < 0 && len(labels) == 0) {
		a.numbers = append(a.numbers, numeric.All(first.Type, first.Data)...)
		return nil
	}
	if d == nil {
		return fmt.Errorf("its output %s is %s of shape %v: only a class, class scores, or one number per row can be tested", first.Name, first.Type, first.Shape)
	}
	classes, probabilities, err := d.Decode(out)
	a.decoder, a.classes, a.probabilities = d, append(a.classes, classes...), append(a.probabilities, probabilities...)
	return err
}

// hits scores a classifier.
func (a *answers) hits(set *testset.Set) (Scores, error) {
	want, err := set.Classes(a.decoder, a.classes)
	if err != nil {
		return Scores{}, err
	}
	scores := Scores{Metric: Accuracy, Rows: make([]float64, len(want)), Unseen: set.Unseen, Notes: set.Notes}
	for row, class := range want {
		scores.classes = append(scores.classes, class.Index)
		if class.Is(a.classes[row]) {
			scores.Rows[row] = 1
		}
	}
	if len(a.probabilities) == len(want)*len(a.decoder.Classes) {
		scores.probabilities = a.probabilities
	}
	for i, x := range scores.probabilities {
		if x != x { // a missing prediction counts as wrong
			scores.probabilities[i] = 0
		}
	}
	return scores, nil
}

// squaredErrors scores a regression.
func (a *answers) squaredErrors(set *testset.Set) (Scores, error) {
	want, path, column, err := set.Targets(len(a.numbers))
	if err != nil {
		return Scores{}, err
	}
	scores := Scores{Metric: RMSE, Unseen: set.Unseen, Notes: set.Notes}
	if t := set.Prepared.Table; t == nil || t.Spellings[t.Target].Unit != tablefile.Seconds {
		scores.StoredLabels = predict.DurationColumn(path, column) != ""
	}
	for row, got := range a.numbers {
		if math.IsNaN(got) || math.IsInf(got, 0) {
			return Scores{}, fmt.Errorf("it predicts %v for row %d of %s", got, row+1, set.Test)
		}
		scores.Rows = append(scores.Rows, (got-want[row])*(got-want[row]))
	}
	return scores, nil
}
