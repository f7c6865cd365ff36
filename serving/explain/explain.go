// Package explain (implementation detail) computes feature attributions: how much each feature of an input row
// contributed to one value of a model's output. Start with [New] and [Explainer.Explain].
//
//	method     models                  the attributions sum to
//	treeshap   gorun's tree ensembles  the raw score minus its expectation, exactly
//	gradients  differentiable graphs   the output minus that of a reference row, within 1%
//	occlusion  any                     no particular value
package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/texts"
)

// A Method is an attribution method.
type Method string

// The attribution methods. Auto selects the first of the other methods that supports the model.
const (
	Auto      Method = "auto"
	TreeSHAP  Method = "treeshap"
	Gradients Method = "gradients"
	Occlusion Method = "occlusion"
)

// Model describes the model to explain. Only Inputs and Outputs are required.
type Model struct {
	Inputs, Outputs []serving.Spec
	Mixes           bool                   // whether a row's output may depend on other rows in the batch
	File            func() ([]byte, error) // returns the ONNX file; called when a method first needs the graph
	Prepared        *bundle.Preprocessing
	Baseline        []baseline.Distribution
}

// Of returns a Model whose Inputs, Outputs and Mixes fields describe the loaded model m. The other fields are left
// unset.
func Of(m serving.Model) Model {
	mixer, ok := m.(interface{ Mixes() bool })
	return Model{Inputs: m.Inputs(), Outputs: m.Outputs(), Mixes: ok && mixer.Mixes()}
}

// A Run runs the model on a batch, like serving.Model.Run.
type Run func(in []serving.Tensor) ([]serving.Tensor, error)

// Options selects what to explain and how. The zero value uses the defaults for the model.
type Options struct {
	Method Method
	// Class selects the output value to explain, by label or index. The default is the predicted class, or else
	// the largest value.
	Class string
	// Reference is the input row against which attributions are measured, such as the starting point of integrated
	// gradients. If it is nil, a neutral row is derived from the training data statistics in Model.Baseline.
	Reference []serving.Tensor
}

// An Explainer explains the predictions of one model. It is safe for concurrent use.
type Explainer struct {
	model    Model
	about    bundle.Preprocessing
	texts    *texts.Reader   // nil unless the bundle describes text input
	output   int             // index of the explained output; -1 if no output is floating point
	decoder  *answer.Decoder // nil unless that output holds class scores
	trees    func() (*trees, error)
	backward func() (*gradientProgram, error)
}

// New returns an Explainer for m. It defers all reading and computation until an explanation is requested.
func New(m Model) *Explainer {
	e := &Explainer{model: m, texts: texts.For(m.Prepared, m.Inputs)}
	if m.Prepared != nil {
		e.about = *m.Prepared
	}
	e.output = slices.IndexFunc(m.Outputs, func(s serving.Spec) bool { return numeric.IsFloat(s.Type) })
	if d := answer.For(e.about.Labels, m.Outputs); d != nil && d.Scores >= 0 {
		e.decoder, e.output = d, d.Scores
		if m.Outputs[d.Scores].Columns != nil {
			e.about.Labels = d.Classes
		}
	}
	e.trees, e.backward = sync.OnceValues(e.readTrees), sync.OnceValues(e.buildGradientProgram)
	return e
}

// graph parses the model's ONNX graph for TreeSHAP and integrated gradients. It returns an error unless the model
// has fixed-size FP32 inputs and a floating-point output.
func (e *Explainer) graph() (*onnx.Model, error) {
	if e.texts != nil {
		return nil, errors.New("it takes tokens")
	}
	for _, s := range e.model.Inputs {
		if s.Type != serving.FP32 || isDynamic(s) {
			return nil, fmt.Errorf("its input %s is not a fixed-size FP32 tensor", s.Name)
		}
	}
	switch {
	case e.output < 0:
		return nil, errors.New("it has no floating-point output")
	case e.model.File == nil:
		return nil, errors.New("its graph is unknown")
	}
	file, err := e.model.File()
	if err != nil {
		return nil, err
	}
	return onnx.Parse(file)
}

// Choose returns the attribution method that Explain would use with options o, or a *serving.BadRequest if o is
// invalid for the model.
func (e *Explainer) Choose(o Options) (Method, error) {
	for _, s := range slices.Concat(e.model.Inputs, e.model.Outputs) {
		if !s.Batched() {
			return "", badRequest("no method explains this model, because the first dimension of %s is not a dynamic batch dimension", s.Name)
		}
	}
	if s := e.model.Outputs[max(e.output, 0)]; o.Class != "" && !isDynamic(s) {
		if _, err := e.class(o.Class, s.Row()); err != nil {
			return "", err
		}
	}
	switch o.Method {
	case "", Auto:
		return e.best(o), nil
	case TreeSHAP, Gradients, Occlusion:
		if err := e.checkMethod(o.Method, o); err != nil {
			return "", badRequest("%s can't explain this model: %v: use %s", o.Method, err, e.best(o))
		}
		return o.Method, nil
	}
	return "", badRequest("unknown method %.40q: want auto, treeshap, gradients or occlusion", o.Method)
}

func (e *Explainer) best(o Options) Method {
	for _, m := range []Method{TreeSHAP, Gradients} {
		if e.checkMethod(m, o) == nil {
			return m
		}
	}
	return Occlusion
}

// checkMethod returns an error if attribution method m cannot explain this model with options o.
func (e *Explainer) checkMethod(m Method, o Options) (err error) {
	switch m {
	case TreeSHAP:
		if _, err = e.trees(); err == nil && o.Reference != nil {
			err = errors.New("it compares with the training rows, and takes no reference")
		}
	case Gradients:
		_, err = e.backward()
	}
	return err
}

// Explain explains the prediction for one row, given as the model's inputs in order or as a text. It checks ctx for
// cancellation between batches.
func (e *Explainer) Explain(ctx context.Context, run Run, row []serving.Tensor, o Options) (*Explanation, error) {
	method, err := e.Choose(o)
	if err != nil {
		return nil, err
	}
	if n := elements(row); n > maxElements {
		return nil, badRequest("a row has %d values: at most %d can be explained", n, maxElements)
	}
	q := &request{Explainer: e, ctx: ctx, run: run, row: row, found: &Explanation{Method: method, name: e.namer(row)}}
	if err := q.selectTarget(o.Class); err != nil {
		return nil, err
	}
	if method != TreeSHAP {
		if err := q.setReference(o.Reference); err != nil {
			return nil, err
		}
	}
	switch {
	case method == TreeSHAP:
		err = q.shapley()
	case method == Gradients:
		err = q.integrate()
	case isText(row):
		err = q.hideWords()
	default:
		err = q.hideCells()
	}
	if err != nil {
		return nil, err
	}
	q.found.Gap = q.found.Value - q.found.Base - sum(q.found.Attributions)
	if f, ok := e.frame(row[0].Shape[1:]); ok {
		q.found.frame, q.found.pixels = f, row[0]
	}
	return q.found, nil
}

// maxElements limits the size of a row, and thus the memory that an explanation uses.
const maxElements = 1 << 22

// badRequest returns a formatted *serving.BadRequest.
func badRequest(format string, args ...any) error {
	return &serving.BadRequest{Err: fmt.Errorf(format, args...)}
}
