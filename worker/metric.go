package worker

import (
	"math"
	"reflect"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/input"
)

// A Metric scores one sample from the model's output and the target, which is the input named by Validation.Target.
// Validation reports the mean over all samples, except for Accuracy.
type Metric func(output, target []float32) float64

// weight returns a sample's weight in the mean of m. For Accuracy, this is the fraction of the sample's targets
// that are not ignored. For any other metric it is 1, because the metric may score the sample as a whole, as exact
// match does.
func (m Metric) weight(output, target []float32) float64 {
	if len(output) == len(target) || reflect.ValueOf(m).Pointer() != reflect.ValueOf(Accuracy).Pointer() {
		return 1
	}
	return input.CountedFraction(target)
}

// Metrics maps the names under which metrics are reported to their functions.
type Metrics map[string]Metric

// Accuracy returns 1 if the largest output is that of the target class, and 0 otherwise. The target is a class
// index or a one-hot vector. With several class indices, such as one per token, it returns the fraction that are
// correct and ignores negative indices. A single output is correct if it rounds to the target. Validation reports
// the fraction over all non-ignored targets, not the mean of the per-sample fractions.
func Accuracy(output, target []float32) float64 {
	score := func(right bool) float64 {
		if right {
			return 1
		}
		return 0
	}
	switch {
	case len(output) == 1:
		return score(math.Round(float64(output[0])) == float64(target[0]))
	case len(output) == len(target):
		return score(largest(output) == largest(target))
	}
	classes, right, counted := len(output)/len(target), 0.0, 0.0
	for i, class := range target {
		if class >= 0 {
			right += score(largest(output[i*classes:][:classes]) == int(class))
			counted++
		}
	}
	return right / max(counted, 1)
}

func largest(x []float32) int { return slices.Index(x, slices.Max(x)) }

// AbsoluteError returns the mean absolute difference between outputs and targets.
func AbsoluteError(output, target []float32) float64 {
	sum := 0.0
	for i, y := range target {
		sum += math.Abs(float64(output[i] - y))
	}
	return sum / float64(len(target))
}
