package engine

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	"github.com/gorun-ml/gorun/worker/translate"
)

// compiled is the model compiled for specific input shapes, together with its working memory.
type compiled struct {
	*translate.Program
	rows   int
	shapes [][]int // input shapes
	step   program.Step
	in     [][]float32
}

// Cache limits: each Engine keeps up to maxCompiled compiled programs, and its clones share up to maxShared
// translations of the model.
const (
	maxCompiled = 16
	maxShared   = 64
)

// program returns the model compiled for the shapes of the given inputs, from the cache if possible. If rows > 0,
// rows replaces the first dimension of each shape.
func (e *Engine) program(in []serving.Tensor, rows int) (*compiled, error) {
	if c := e.last; c != nil && c.takes(in, rows) {
		return c, nil
	}
	inputs := make([]translate.Input, len(in))
	for i, t := range in {
		shape := append(op.Shape{}, t.Shape...)
		if rows > 0 {
			shape[0] = rows
		}
		inputs[i] = translate.Input{Name: t.Name, Shape: shape}
	}
	key := fmt.Sprint(inputs)
	if c := e.compiled[key]; c != nil {
		e.last = c
		return c, nil
	}
	p, err := e.model.program(key, inputs, rows)
	if err != nil {
		return nil, err
	}
	c := &compiled{Program: p, in: make([][]float32, len(in)), rows: rows}
	for _, in := range inputs {
		c.shapes = append(c.shapes, in.Shape)
	}
	if c.step, err = (program.CPU{}).Load(p.Program); err != nil {
		return nil, err
	}
	for i, v := range p.In {
		c.in[i] = inputs[i].Memory()
		c.step.Bind(v.Program(), c.in[i])
	}
	evict(e.compiled, maxCompiled)
	e.compiled[key], e.last = c, c
	return c, nil
}

// takes reports whether c was compiled for the shapes of the given inputs. If rows > 0, rows replaces the first
// dimension of each shape.
func (c *compiled) takes(in []serving.Tensor, rows int) bool {
	for i, t := range in {
		if from := min(rows, 1); len(t.Shape) != len(c.shapes[i]) || !slices.Equal(t.Shape[from:], c.shapes[i][from:]) {
			return false
		}
	}
	return c.rows == rows
}

// program returns the model translated for the shapes of inputs. Translations are cached under key and shared by
// all clones of the engine. It also fills in the Type of each input.
func (l *loaded) program(key string, inputs []translate.Input, rows int) (*translate.Program, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range inputs { // the type also determines an input's buffer size
		at := slices.IndexFunc(l.onnx.Inputs, func(v onnx.Value) bool { return v.Name == inputs[i].Name })
		inputs[i].Type = l.onnx.Inputs[at].Type
	}
	if p := l.programs[key]; p != nil {
		return p, nil
	}
	p, err := translate.Translate(l.onnx, l.constants, inputs, rows)
	if err != nil {
		return nil, &serving.BadRequest{Err: fmt.Errorf("the model doesn't take inputs of these shapes: %w", err)}
	}
	evict(l.programs, maxShared)
	l.programs[key] = p
	return p, nil
}

// evict removes arbitrary entries from a cache until it has fewer entries than the limit, most.
func evict[T any](all map[string]T, most int) {
	for key := range all {
		if len(all) < most {
			return
		}
		delete(all, key)
	}
}

// compileForRequest compiles the model with one request's inputs as constants, for models whose shapes depend on
// input values.
func (e *Engine) compileForRequest(in []serving.Tensor, texts *texts) (*compiled, error) {
	inputs := make([]translate.Input, len(in))
	for i, t := range in {
		at := slices.IndexFunc(e.model.onnx.Inputs, func(v onnx.Value) bool { return v.Name == t.Name })
		inputs[i] = translate.Input{Name: t.Name, Type: e.model.onnx.Inputs[at].Type, Shape: t.Shape}
		inputs[i].Numbers = inputs[i].Memory()
		if err := fill(inputs[i].Numbers, inputs[i].Type, t, texts); err != nil {
			return nil, err
		}
	}
	p, err := translate.Translate(e.model.onnx, e.model.constants, inputs, 0)
	if err != nil {
		return nil, err
	}
	step, err := (program.CPU{}).Load(p.Program)
	return &compiled{Program: p, step: step}, err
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
func (c *compiled) output(i int, s serving.Spec, rows int, texts *texts) serving.Tensor {
	v := c.Out[i]
	memory := c.step.Read(v.Program())
	t := serving.Tensor{Name: s.Name, Type: s.Type, Shape: append([]int{}, v.Shape...)}
	if rows > 0 {
		memory = memory[:len(memory)/t.Shape[0]*rows]
		t.Shape[0] = rows
	}
	if s.Type == serving.BYTES {
		t.Data = texts.write(memory)
	} else {
		t.Data = v.Append(make([]byte, 0, len(memory)*4), memory)
	}
	return t
}
