// Package engine computes ONNX models with gorun's own operators, on one thread and without
// any library: what `gorun serve` answers with unless it is told otherwise.
package engine

import (
	"errors"
	"math/bits"

	"github.com/gorun-ml/gorun/internal/nearest"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// Engine is a model that is ready to compute. One goroutine uses it; Clone makes more of
// them, which share the weights.
type Engine struct {
	model    *loaded
	compiled map[string]*compiled // by the shapes of the inputs
	last     *compiled
}

// Opener makes an engine, this one or another library's, of a model's file.
type Opener func(file []byte) (serving.Engine, error)

// Open is the Opener of this one. A search for neighbours is answered by the graph that its model carries.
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

// Load checks that all of m is known here.
func Load(m *onnx.Model) (*Engine, error) {
	l, err := load(m)
	if err != nil {
		return nil, err
	}
	return &Engine{model: l, compiled: make(map[string]*compiled)}, nil
}

// Clone is another engine for the same model.
func (e *Engine) Clone() serving.Engine {
	return &Engine{model: e.model, compiled: make(map[string]*compiled)}
}

// Inputs are what the model takes.
func (e *Engine) Inputs() []serving.Spec { return e.model.inputs }

// Outputs are what it answers.
func (e *Engine) Outputs() []serving.Spec { return e.model.outputs }

// Mixes reports whether the answer to a row may depend on the others of its batch, which then has
// to be one client's.
func (e *Engine) Mixes() bool { return e.model.mixes() }

// Run computes a batch. The result is in new memory.
func (e *Engine) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	switch e.model.way {
	case whole, asked:
		return e.run(in, 0, 0)
	case single:
		return e.each(in)
	}
	// A power of two of rows has the fewest sizes to compile. What fills up is left out of the answer.
	rows := in[0].Rows()
	return e.run(in, rows, 1<<bits.Len(uint(rows-1)))
}

// each computes row after row.
func (e *Engine) each(in []serving.Tensor) (out []serving.Tensor, err error) {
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

// run computes rows rows by the program for padded ones. Without rows, the tensors are as they are.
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
		out[i] = c.answer(i, s, rows, &texts)
	}
	return out, nil
}

// Mixes reports whether the answer to a row of a model may depend on the others of its batch. It does
// so too where this engine can't tell.
func Mixes(m *onnx.Model) bool {
	l, err := load(m)
	return err != nil || l.mixes()
}

func (l *loaded) mixes() bool { return l.way == whole || l.way == asked }

// prepare is the program for a request, which it has the numbers of.
func (e *Engine) prepare(in []serving.Tensor, rows int, texts *texts) (*compiled, error) {
	if e.model.way == asked {
		c, err := e.ask(in, texts)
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
