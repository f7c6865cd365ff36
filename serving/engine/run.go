package engine

import (
	"errors"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	"github.com/gorun-ml/gorun/worker/translate"
)

// An instance is a compiled program that is loaded on a block of working memory. It may be used only while the block is
// borrowed.
type instance struct {
	*compiled
	block *ram.Block
	step  program.Step
	in    [][]float32
}

// newInstance lays out the block as the program's arena, followed by its inputs.
func newInstance(c *compiled, block *ram.Block, work *op.Workspace) instance {
	memory := block.Floats()
	r := instance{compiled: c, block: block, step: program.CPU{}.LoadOn(c.Program.Program, memory, work)}
	memory = memory[aligned(c.Arena):]
	for i, n := range c.inputSizes {
		r.in = append(r.in, memory[:n:n])
		r.step.Bind(c.In[i].Program(), r.in[i])
		memory = memory[aligned(n):]
	}
	return r
}

// run runs the model once. It pads the inputs to a batch size of padded, and truncates the outputs to the given
// number of rows. If rows is 0, the tensors are used without padding.
func (e *Engine) run(in []serving.Tensor, rows, padded int) (out []serving.Tensor, err error) {
	texts := texts{known: e.model.constants}
	var c *compiled
	if e.model.mode == perRequest {
		c, err = e.model.compileForRequest(in, &texts)
	} else {
		c, err = e.model.program(in, padded)
	}
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	block, err := ram.Borrow(c.workingBytes(), e.last.block)
	if err != nil {
		return nil, err
	}
	defer block.Return()
	if e.last.compiled != c || e.last.block != block {
		e.last = newInstance(c, block, &e.work)
	}
	for i, memory := range e.last.in {
		if err := fill(memory, c.In[i].Type, in[i], &texts); err != nil {
			return nil, &serving.BadRequest{Err: err}
		}
	}
	var unknown *op.IndexError
	if err := e.last.step.Run(op.Draw{}, nil); errors.As(err, &unknown) {
		return nil, &serving.BadRequest{Err: unknown}
	} else if err != nil {
		return nil, err
	}
	out = make([]serving.Tensor, len(e.model.outputs))
	for i, s := range e.model.outputs {
		if out[i], err = e.last.output(i, s, rows, &texts); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// fill copies a request's tensor into an input buffer whose elements have type typ. If the buffer has more rows
// than the tensor, fill pads it by repeating the tensor's rows. Padding with zeros could fail, for example if the
// model has no category 0.
func fill(memory []float32, typ onnx.Type, t serving.Tensor, texts *texts) error {
	if t.Type == serving.BYTES {
		n, err := texts.read(memory, t.Data)
		repeat(memory, n)
		return err
	}
	n := len(t.Data) / t.Type.Bytes() * translate.Width(typ)
	err := translate.Read(memory[:n], typ, t.Data)
	repeat(memory, n)
	return err
}

// repeat fills memory by repeating its first n elements.
func repeat(memory []float32, n int) {
	for n > 0 && n < len(memory) {
		n += copy(memory[n:], memory[:n])
	}
}

// output returns a copy of the model's output i after a run. If rows > 0, it returns only that many rows, which
// drops the padding.
func (r *instance) output(i int, s serving.Spec, rows int, texts *texts) (serving.Tensor, error) {
	v := r.Out[i]
	memory := r.step.Read(v.Program())
	t := serving.Tensor{Name: s.Name, Type: s.Type, Shape: append([]int{}, v.Shape...)}
	if rows > 0 {
		memory = memory[:len(memory)/t.Shape[0]*rows]
		t.Shape[0] = rows
	}
	if err := ram.Check(4 * int64(len(memory))); err != nil {
		return t, err
	}
	if s.Type == serving.BYTES {
		t.Data = texts.write(memory)
	} else {
		t.Data = v.Append(make([]byte, 0, len(memory)*4), memory)
	}
	return t, nil
}
