package worker

import (
	"math"
	"reflect"
	"slices"
)

// Metric scores one sample by the model's output and its target, the input that Validation.Target names.
// A validation reports the mean over the samples, except for Accuracy.
type Metric func(output, target []float32) float64

// weight returns how much a sample counts in the mean of m: the fraction of its targets that count for Accuracy,
// and 1 for any other metric, which may be one of whole samples, such as an exact match.
func (m Metric) weight(output, target []float32) float64 {
	if len(output) == len(target) || reflect.ValueOf(m).Pointer() != reflect.ValueOf(Accuracy).Pointer() {
		return 1
	}
	return countedFraction(target)
}

// Metrics are metrics by the names that they are reported under.
type Metrics map[string]Metric

// Accuracy is 1 where the largest output is that of the target's class, which is a number or one-hot.
// With several numbers, as for each token of a text, it is the share that is right; negative ones don't count.
// A single output is right if it rounds to the target. A validation reports the share of all targets that
// count in its data, not the mean of the samples' shares.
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

// AbsoluteError is the mean distance between outputs and targets.
func AbsoluteError(output, target []float32) float64 {
	sum := 0.0
	for i, y := range target {
		sum += math.Abs(float64(output[i] - y))
	}
	return sum / float64(len(target))
}
