// Package explain says why a model has answered a row as it has: how much each part of the row
// has added to one number of the answer.
//
//	method     models                     the attributions add up to
//	treeshap   gorun's trees              the raw score less its expectation, exactly
//	gradients  graphs that have them      the answer less that to a reference row, within 1 %
//	occlusion  any                        nothing in particular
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
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/texts"
)

// Method is a way to explain.
type Method string

// The methods. Auto stands for the first of the others that can explain a model.
const (
	Auto      Method = "auto"
	TreeSHAP  Method = "treeshap"
	Gradients Method = "gradients"
	Occlusion Method = "occlusion"
)

// Model is what is known of the model to explain. All but its inputs and outputs may be missing.
type Model struct {
	Inputs, Outputs []serving.Spec
	Mixes           bool                   // the answer to a row may depend on the others of its batch
	File            func() ([]byte, error) // of ONNX; it is read when a method first needs the graph
	Prepared        *bundle.Preprocessing
	Baseline        []baseline.Distribution
}

// Of is what a model that is ready to answer says of itself.
func Of(m serving.Model) Model {
	mixer, ok := m.(interface{ Mixes() bool })
	return Model{Inputs: m.Inputs(), Outputs: m.Outputs(), Mixes: ok && mixer.Mixes()}
}

// Run has the model answer rows, as serving.Model does.
type Run func(in []serving.Tensor) ([]serving.Tensor, error)

// Options say what is explained, and how. The zero value leaves all to the model.
type Options struct {
	Method Method
	// Class is the number of the answer that is explained, by its label or its place. Empty is the largest.
	Class string
	// Reference is the row that others are compared with. Nil takes it from the baseline.
	Reference []serving.Tensor
}

// Explainer explains the answers of one model. It is safe for concurrent use.
type Explainer struct {
	model  Model
	about  bundle.Preprocessing
	texts  *texts.Reader // nil where the bundle knows of none
	output int           // that is explained; -1 where none has fractions
	trees  func() (*trees, error)
	slopes func() (*slopes, error)
}

// New reads and computes nothing yet, so that a model which nobody asks for reasons costs no more.
func New(m Model) *Explainer {
	e := &Explainer{model: m, texts: texts.For(m.Prepared, m.Inputs)}
	if m.Prepared != nil {
		e.about = *m.Prepared
	}
	e.output = scored(m.Outputs, len(e.about.Labels))
	e.trees, e.slopes = sync.OnceValues(e.readTrees), sync.OnceValues(e.readSlopes)
	return e
}

// graph reads the model's file, for a method that needs fractions on both sides.
func (e *Explainer) graph() (*onnx.Model, error) {
	if e.texts != nil {
		return nil, errors.New("it takes tokens")
	}
	for _, s := range e.model.Inputs {
		if s.Type != serving.FP32 || open(s) {
			return nil, fmt.Errorf("its input %s is not a fixed number of FP32", s.Name)
		}
	}
	switch {
	case e.output < 0:
		return nil, errors.New("it has no output with fractions")
	case e.model.File == nil:
		return nil, errors.New("its graph is unknown")
	}
	file, err := e.model.File()
	if err != nil {
		return nil, err
	}
	return onnx.Parse(file)
}

// Choose is the method that o comes to, or a *serving.BadRequest that says what is wrong with o.
func (e *Explainer) Choose(o Options) (Method, error) {
	for _, s := range slices.Concat(e.model.Inputs, e.model.Outputs) {
		if !s.Batched() {
			return "", refuse("no method explains this model, because the first dimension of %s is not any number of rows", s.Name)
		}
	}
	if s := e.model.Outputs[max(e.output, 0)]; o.Class != "" && !open(s) {
		if _, err := e.class(o.Class, s.Row()); err != nil {
			return "", err
		}
	}
	switch o.Method {
	case "", Auto:
		return e.best(o), nil
	case TreeSHAP, Gradients, Occlusion:
		if err := e.lacks(o.Method, o); err != nil {
			return "", refuse("%s can't explain this model: %v: ask for %s", o.Method, err, e.best(o))
		}
		return o.Method, nil
	}
	return "", refuse("there is no method %.40q: want auto, treeshap, gradients or occlusion", o.Method)
}

func (e *Explainer) best(o Options) Method {
	for _, m := range []Method{TreeSHAP, Gradients} {
		if e.lacks(m, o) == nil {
			return m
		}
	}
	return Occlusion
}

// lacks says why a method can't be used, or is nil.
func (e *Explainer) lacks(m Method, o Options) (err error) {
	switch m {
	case TreeSHAP:
		if _, err = e.trees(); err == nil && o.Reference != nil {
			err = errors.New("it compares with the training rows, and takes no reference")
		}
	case Gradients:
		_, err = e.slopes()
	}
	return err
}

// Explain explains the answer to one row: the model's inputs, in their order, or a text.
// It looks at ctx between batches.
func (e *Explainer) Explain(ctx context.Context, run Run, row []serving.Tensor, o Options) (*Explanation, error) {
	method, err := e.Choose(o)
	if err != nil {
		return nil, err
	}
	if n := elements(row); n > mostNumbers {
		return nil, refuse("a row has %d numbers: at most %d are explained", n, mostNumbers)
	}
	q := &question{Explainer: e, ctx: ctx, run: run, row: row, found: &Explanation{Method: method, name: e.namer(row)}}
	if err := q.aim(o.Class); err != nil {
		return nil, err
	}
	if method != TreeSHAP {
		if err := q.compare(o.Reference); err != nil {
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

// mostNumbers bounds a row, and with it the memory of an explanation.
const mostNumbers = 1 << 22

// refuse is an error of whoever asked.
func refuse(format string, args ...any) error {
	return &serving.BadRequest{Err: fmt.Errorf(format, args...)}
}
