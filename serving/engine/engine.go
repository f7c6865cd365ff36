// Package engine runs ONNX models with gorun's own operators, without external libraries. It is the default
// inference engine of `gorun serve`. Start with [Open] or [Load].
//
// In `gorun serve` and in the ranks of a job, a run also uses idle cores. In other programs it uses one thread.
package engine

import (
	"errors"
	"math/bits"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/serving"
	answers "github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// An Engine is a loaded model that is ready for inference. It must be used by one goroutine at a time. Clone
// creates additional engines that share the weights.
type Engine struct {
	model    *loaded
	compiled map[string]*compiled // keyed by input shapes
	last     *compiled
}

// An Opener creates an engine from the contents of a model file, using this package or another runtime.
type Opener func(file []byte) (serving.Engine, error)

// Open is the Opener for the built-in engine. A nearest-neighbor model is served from the search graph embedded in
// it.
func Open(file []byte) (serving.Engine, error) {
	m, err := onnx.Parse(file)
	if err != nil {
		return nil, err
	}
	if index, err := nearest.Read(m); err != nil {
		return nil, err
	} else if index != nil {
		return index.Engine(), nil
	}
	e, err := Load(m)
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Load returns an engine for m, or an error if m uses an unsupported feature.
func Load(m *onnx.Model) (*Engine, error) {
	l, err := load(m)
	if err != nil {
		return nil, err
	}
	answers.Annotate(m, l.outputs)
	return &Engine{model: l, compiled: make(map[string]*compiled)}, nil
}

// Clone returns another engine for the same model.
func (e *Engine) Clone() serving.Engine {
	return &Engine{model: e.model, compiled: make(map[string]*compiled)}
}

// Inputs returns the specs of the model's inputs.
func (e *Engine) Inputs() []serving.Spec { return e.model.inputs }

// Outputs returns the specs of the model's outputs.
func (e *Engine) Outputs() []serving.Spec { return e.model.outputs }

// Mixes reports whether the output for one row may depend on other rows in the batch. If so, requests from
// different clients must not be batched together.
func (e *Engine) Mixes() bool { return e.model.mixes() }

// Run runs the model on a batch. The result is newly allocated.
func (e *Engine) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	switch e.model.mode {
	case whole, perRequest:
		return e.run(in, 0, 0)
	case single:
		return e.runRowByRow(in)
	}
	// Pad the batch to a power of two, so that few sizes need compiling. The padding is dropped from the output.
	rows := in[0].Rows()
	return e.run(in, rows, 1<<bits.Len(uint(rows-1)))
}

// runRowByRow runs the model on each row separately.
func (e *Engine) runRowByRow(in []serving.Tensor) (out []serving.Tensor, err error) {
	rows := in[0].Rows()
	one := make([]serving.Tensor, len(in))
	for r := range rows {
		for i, t := range in {
			one[i] = t.Part(r, r+1)
		}
		answer, err := e.run(one, 1, 1)
		if err != nil {
			return nil, err
		}
		if out == nil {
			out = answer
			continue
		}
		for i := range out {
			out[i].Data = append(out[i].Data, answer[i].Data...)
			out[i].Shape[0]++
		}
	}
	return out, nil
}

// run runs the model once. It pads the inputs to a batch size of padded, and truncates the outputs to the given
// number of rows. If rows is 0, the tensors are used without padding.
func (e *Engine) run(in []serving.Tensor, rows, padded int) ([]serving.Tensor, error) {
	texts := texts{known: e.model.constants}
	c, err := e.prepare(in, padded, &texts)
	if err != nil {
		return nil, err
	}
	var unknown *op.IndexError
	if err := c.step.Run(op.Draw{}, nil); errors.As(err, &unknown) {
		return nil, &serving.BadRequest{Err: unknown}
	} else if err != nil {
		return nil, err
	}
	out := make([]serving.Tensor, len(e.model.outputs))
	for i, s := range e.model.outputs {
		out[i] = c.output(i, s, rows, &texts)
	}
	return out, nil
}

// Mixes reports whether m's output for one row may depend on other rows in the batch. It also returns true if this
// engine cannot load m.
func Mixes(m *onnx.Model) bool {
	l, err := load(m)
	return err != nil || l.mixes()
}

func (l *loaded) mixes() bool { return l.mode == whole || l.mode == perRequest }

// prepare returns the compiled program for a request, with the request's data copied into its inputs.
func (e *Engine) prepare(in []serving.Tensor, rows int, texts *texts) (*compiled, error) {
	if e.model.mode == perRequest {
		c, err := e.compileForRequest(in, texts)
		if err != nil {
			return nil, &serving.BadRequest{Err: err}
		}
		return c, nil
	}
	c, err := e.program(in, rows)
	if err != nil {
		return nil, err
	}
	for i, t := range in {
		if err := fill(c.in[i], c.In[i].Type, t, texts); err != nil {
			return nil, &serving.BadRequest{Err: err}
		}
	}
	return c, nil
}
