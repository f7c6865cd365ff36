package explain

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
)

// question is one row while it is explained.
type question struct {
	*Explainer
	ctx       context.Context
	run       Run
	row       []serving.Tensor
	reference []serving.Tensor
	place     int            // of the explained number in a row of its output
	answer    serving.Tensor // the row's own
	found     *Explanation
}

// scored is the output that is explained: the first with a fraction for each class, or else with any.
func scored(outputs []serving.Spec, classes int) int {
	if i := slices.IndexFunc(outputs, func(s serving.Spec) bool {
		return fractional(s.Type) && len(s.Shape) == 2 && s.Shape[1] == classes
	}); i >= 0 {
		return i
	}
	return slices.IndexFunc(outputs, func(s serving.Spec) bool { return fractional(s.Type) })
}

// labels are the names of an output's numbers, if it has so many.
func (e *Explainer) labels(width int) []string {
	if len(e.about.Labels) != width {
		return nil
	}
	return e.about.Labels
}

// class is the place of a class among so many.
func (e *Explainer) class(name string, width int) (int, error) {
	if e.output < 0 {
		return 0, refuse("the model has no number for each class: leave out the class")
	}
	labels := e.labels(width)
	if k := slices.Index(labels, name); k >= 0 {
		return k, nil
	}
	if k, err := strconv.Atoi(name); err == nil && k >= 0 && k < width {
		return k, nil
	}
	if labels != nil {
		return 0, refuse("the model has no class %.40q: want a label, such as %q, or 0 to %d", name, labels[0], width-1)
	}
	return 0, refuse("the model has no class %.40q: want 0 to %d", name, width-1)
}

// ask is the explained output for some rows.
func (q *question) ask(in []serving.Tensor) (t serving.Tensor, err error) {
	if err := context.Cause(q.ctx); err != nil {
		return t, err
	}
	if q.texts != nil {
		if in, err = q.texts.Read(in); err != nil {
			return t, &serving.BadRequest{Err: err}
		}
	}
	out, err := q.run(in)
	if err != nil {
		return t, err
	}
	return out[max(q.output, 0)], nil
}

// aim finds the number that is explained, and its value.
func (q *question) aim(class string) (err error) {
	if q.answer, err = q.ask(q.row); err != nil {
		return err
	}
	q.found.Output, q.found.Value = q.model.Outputs[max(q.output, 0)].Name, 1
	if q.output < 0 {
		q.answer.Data = bytes.Clone(q.answer.Data)
		return nil
	}
	values := numbers(q.answer)
	if len(values) == 0 {
		return refuse("output %s is empty for this row: there is nothing to explain", q.found.Output)
	}
	q.place = max(slices.Index(values, slices.Max(values)), 0)
	if class != "" {
		if q.place, err = q.class(class, len(values)); err != nil {
			return err
		}
	}
	q.found.Value = values[q.place]
	if labels := q.labels(len(values)); labels != nil {
		q.found.Class = labels[q.place]
	} else if len(values) > 1 {
		q.found.Class = strconv.Itoa(q.place)
	}
	return nil
}

// values is the explained number for other rows. Where the model answers no fractions, as k-means
// does, it is 1 while the answer stays the same, and else 0.
func (q *question) values(in []serving.Tensor) ([]float64, error) {
	out, err := q.ask(in)
	if err != nil {
		return nil, err
	}
	values := make([]float64, in[0].Rows())
	for i := range values {
		switch one := out.Part(i, i+1); {
		case q.output < 0 && bytes.Equal(one.Data, q.answer.Data):
			values[i] = 1
		case q.output < 0:
		case !slices.Equal(one.Shape, q.answer.Shape):
			return nil, refuse("no method explains this model, because the shape of %s changes with the numbers of a row", q.found.Output)
		default:
			size := one.Type.Bytes()
			values[i] = numbers(serving.Tensor{Type: one.Type, Shape: []int{1}, Data: one.Data[q.place*size:][:size]})[0]
		}
	}
	return values, nil
}
