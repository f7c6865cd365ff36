package worker

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/internal/input"
)

// A Metric scores one sample from the model's output and the target, which is the input named by Validation.Target.
// Validation reports the mean over all samples, except for Accuracy.
type Metric func(output, target []float32) float64

// weight returns a sample's weight in the mean of m. For Accuracy, this is the fraction of the sample's targets
// that are not ignored. For any other metric it is 1, because the metric may score the sample as a whole, as exact
// match does.
func (m Metric) weight(output, target []float32) float64 {
	if len(output) == len(target) || !m.is(Accuracy) {
		return 1
	}
	return input.CountedFraction(target)
}

// is reports whether m and other are the same function.
func (m Metric) is(other Metric) bool {
	return reflect.ValueOf(m).Pointer() == reflect.ValueOf(other).Pointer()
}

// Metrics maps the names under which metrics are reported to their functions.
type Metrics map[string]Metric

// onlyAccuracy reports whether Accuracy is the only metric, if there is any. In that case no metric reads the
// model's outputs at positions whose target is ignored.
func (all Metrics) onlyAccuracy() bool {
	for _, m := range all {
		if !m.is(Accuracy) {
			return false
		}
	}
	return true
}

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

// modelInput describes one of the model's inputs. Validation uses it to decide which input holds the targets.
type modelInput struct {
	name    string
	width   int
	feature bool // the model's output is computed from this input
	classes bool // the loss treats this input as class indices
}

// targetCandidates returns the inputs that can be the target for an output of the given width.
func targetCandidates(inputs []modelInput, output int) []int {
	last := len(inputs) - 1
	if inputs[last].classes {
		return []int{last}
	}
	var exact, dividing []int
	for i, in := range inputs {
		switch {
		case in.feature || in.width == 0:
		case in.classes || in.width == output:
			exact = append(exact, i)
		case output%in.width == 0: // the input may hold class indices
			dividing = append(dividing, i)
		}
	}
	if exact != nil {
		return exact
	}
	return dividing
}

// describeInputs returns the model's inputs and the width of its output.
func (e *evaluator) describeInputs(feed *input.Feed) (inputs []modelInput, output int, err error) {
	m := e.st.Model
	features := []int{0}
	if d, ok := m.(interface {
		DescribeOutput() (width int, inputs []int)
	}); ok {
		output, features = d.DescribeOutput()
	} else {
		out, err := m.Forward()
		if err != nil {
			return nil, 0, err
		}
		output = out.Data.Len() / m.Rows()
	}
	widths := feed.Widths()
	for i, name := range feed.Names() {
		inputs = append(inputs, modelInput{name: name, width: widths[i], feature: slices.Contains(features, i), classes: feed.Index(i).Negative})
	}
	return inputs, output, nil
}

// chooseTarget decides which input the validation's metrics get as their target, once per process.
func (e *evaluator) chooseTarget(feed *input.Feed) error {
	r := e.st.record
	if r == nil || r.target != nil {
		return nil
	}
	names := feed.Names()
	target := len(names) - 1
	switch {
	case r.Target != "":
		target = slices.Index(names, r.Target)
		if target < 0 {
			return BadInput(fmt.Errorf("worker.Validation: Target is %q, but the model's inputs are %s",
				r.Target, strings.Join(names, ", ")))
		}
	case len(names) > 2 && len(r.Metrics) > 0 && e.parallel.scores():
		var err error
		if target, err = e.inferTarget(feed); err != nil {
			return err
		}
	}
	r.target = &target
	return nil
}

// inferTarget returns the index of the input that validation metrics should get as their target, for a model with
// more than two inputs.
func (e *evaluator) inferTarget(feed *input.Feed) (int, error) {
	inputs, output, err := e.describeInputs(feed)
	if err != nil {
		return 0, err
	}
	last, candidates := len(inputs)-1, targetCandidates(inputs, output)
	switch {
	case len(candidates) == 0 || slices.Equal(candidates, []int{last}):
		return last, nil
	case len(candidates) == 1:
		e.log("note: validation metrics use input %s as their target; set Validation.Target to choose another",
			inputs[candidates[0]].name)
		return candidates[0], nil
	}
	var names []string
	for _, i := range candidates {
		names = append(names, inputs[i].name)
	}
	choice := "set Validation.Target to one of " + strings.Join(names, ", ")
	for _, name := range e.st.record.names {
		if needsTarget(e.st.record.Metrics[name]) {
			return 0, BadInput(fmt.Errorf("worker.Validation: metric %q needs a target, and several inputs fit: %s",
				name, choice))
		}
	}
	// A custom metric may ignore its target, or rely on getting the last input.
	e.log("warning: validation metrics get the last input, %s, as their target, but several inputs fit: %s",
		inputs[last].name, choice)
	return last, nil
}

// needsTarget reports whether m is Accuracy or AbsoluteError, which are known to read their target.
func needsTarget(m Metric) bool { return m.is(Accuracy) || m.is(AbsoluteError) }
