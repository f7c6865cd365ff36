package explain

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// request holds the state of one Explain call: the input row, the reference row, and the explanation being built.
type request struct {
	*Explainer
	ctx       context.Context
	run       Run
	row       []serving.Tensor
	reference []serving.Tensor
	place     int            // index of the explained value within an output row
	answer    serving.Tensor // output for the unmodified row
	found     *Explanation
}

// labels returns the class labels if there are exactly width of them, and nil otherwise.
func (e *Explainer) labels(width int) []string {
	if len(e.about.Labels) != width {
		return nil
	}
	return e.about.Labels
}

// class resolves a class label or decimal index to a position in an output row of the given width.
func (e *Explainer) class(name string, width int) (int, error) {
	if e.output < 0 {
		return 0, badRequest("the model has no per-class scores: omit the class")
	}
	labels := e.labels(width)
	if k := slices.Index(labels, name); k >= 0 {
		return k, nil
	}
	if k, err := strconv.Atoi(name); err == nil && k >= 0 && k < width {
		return k, nil
	}
	if labels != nil {
		return 0, badRequest("the model has no class %.40q: want a label, such as %q, or 0 to %d", name, labels[0], width-1)
	}
	return 0, badRequest("the model has no class %.40q: want 0 to %d", name, width-1)
}

// predict runs the model on a batch.
func (q *request) predict(in []serving.Tensor) (out []serving.Tensor, err error) {
	if err := context.Cause(q.ctx); err != nil {
		return nil, err
	}
	if q.texts != nil {
		if in, err = q.texts.Read(in); err != nil {
			return nil, &serving.BadRequest{Err: err}
		}
	}
	return q.run(in)
}

// selectTarget selects the output element to explain and records its value.
func (q *request) selectTarget(class string) (err error) {
	out, err := q.predict(q.row)
	if err != nil {
		return err
	}
	q.answer = out[max(q.output, 0)]
	q.found.Output, q.found.Value = q.model.Outputs[max(q.output, 0)].Name, 1
	if q.output < 0 {
		q.answer.Data = bytes.Clone(q.answer.Data)
		return nil
	}
	values := numbers(q.answer)
	if len(values) == 0 {
		return badRequest("output %s is empty for this row: there is nothing to explain", q.found.Output)
	}
	q.place = max(numeric.ArgMax(values), 0)
	if q.decoder != nil && len(values) > 1 {
		if classes, _, err := q.decoder.Decode(out); err == nil && classes[0].Index >= 0 {
			q.place = classes[0].Index
		}
	}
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

// values runs the model on a batch and returns, for each row, the output element that is being explained. If the
// model has no floating-point output, as with k-means, the value is 1 if the prediction equals that for the
// original row, and 0 otherwise.
func (q *request) values(in []serving.Tensor) ([]float64, error) {
	out, err := q.predict(in)
	if err != nil {
		return nil, err
	}
	values := make([]float64, in[0].Rows())
	for i := range values {
		switch one := out[max(q.output, 0)].Part(i, i+1); {
		case q.output < 0 && bytes.Equal(one.Data, q.answer.Data):
			values[i] = 1
		case q.output < 0:
		case !slices.Equal(one.Shape, q.answer.Shape):
			return nil, badRequest("no method explains this model, because the shape of %s depends on the input values", q.found.Output)
		default:
			values[i] = numeric.At(one.Type, one.Data, q.place)
		}
	}
	return values, nil
}
