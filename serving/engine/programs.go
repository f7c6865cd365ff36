package engine

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/translate"
)

// compiled is the model compiled for specific input shapes. It has no working memory, and all clones of an engine share
// it.
type compiled struct {
	*translate.Program
	rows       int
	shapes     [][]int // of the inputs
	inputSizes []int   // in float32 elements; empty if the inputs are compiled in
	retained   int     // estimate of the bytes that only this program keeps alive
}

// cacheBytes is the memory that a model's compiled programs may retain. The two newest are kept in any case.
const cacheBytes = 16 << 20

// aligned rounds a number of float32 elements up to whole cache lines.
func aligned(n int) int { return (n + 15) &^ 15 }

// workingBytes returns the memory that a run needs for the inputs, and for the results that are live at once.
func (c *compiled) workingBytes() int64 {
	n := aligned(c.Arena)
	for _, size := range c.inputSizes {
		n += aligned(size)
	}
	return 4 * int64(n)
}

// program returns the model compiled for the shapes of the given inputs, from the cache if possible. If rows > 0,
// rows replaces the first dimension of each shape.
func (l *loaded) program(in []serving.Tensor, rows int) (*compiled, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.IndexFunc(l.programs, func(c *compiled) bool { return c.takes(in, rows) }); at >= 0 {
		c := l.programs[at]
		copy(l.programs[1:at+1], l.programs[:at])
		l.programs[0] = c
		return c, nil
	}
	c, inputs := &compiled{rows: rows}, l.describe(in)
	for _, input := range inputs {
		if rows > 0 {
			input.Shape[0] = rows
		}
		c.shapes = append(c.shapes, input.Shape)
		c.inputSizes = append(c.inputSizes, input.Shape.Size()*translate.Width(input.Type))
	}
	var err error
	if c.Program, err = translate.Translate(l.onnx, l.constants, inputs, rows); err != nil {
		return nil, fmt.Errorf("the model doesn't take inputs of these shapes: %w", err)
	}
	l.remember(c)
	return c, nil
}

// remember adds c to the cache, and evicts the least recently used programs that no longer fit.
func (l *loaded) remember(c *compiled) {
	const bookkeeping = 256 // of a tensor and its operator
	for _, t := range c.Tensors {
		c.retained += bookkeeping
		if !l.weights[unsafe.SliceData(t.Data)] { // a mask, for example
			c.retained += 4 * len(t.Data)
		}
	}
	l.programs = slices.Insert(l.programs, 0, c)
	total := 0
	for i, c := range l.programs {
		if total += c.retained; total > cacheBytes && i >= 2 || i == maxPrograms {
			l.programs = slices.Delete(l.programs, i, len(l.programs))
			return
		}
	}
}

// maxPrograms limits the length of the cache, which is searched linearly.
const maxPrograms = 256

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

// describe returns the names, declared types and shapes of a request's inputs.
func (l *loaded) describe(in []serving.Tensor) []translate.Input {
	inputs := make([]translate.Input, len(in))
	for i, t := range in {
		at := slices.IndexFunc(l.onnx.Inputs, func(v onnx.Value) bool { return v.Name == t.Name })
		inputs[i] = translate.Input{Name: t.Name, Type: l.onnx.Inputs[at].Type, Shape: slices.Clone(t.Shape)}
	}
	return inputs
}

// compileForRequest compiles the model with one request's inputs as constants, for models whose shapes depend on
// input values.
func (l *loaded) compileForRequest(in []serving.Tensor, texts *texts) (*compiled, error) {
	inputs := l.describe(in)
	for i, t := range in {
		inputs[i].Numbers = inputs[i].Memory()
		if err := fill(inputs[i].Numbers, inputs[i].Type, t, texts); err != nil {
			return nil, err
		}
	}
	p, err := translate.Translate(l.onnx, l.constants, inputs, 0)
	return &compiled{Program: p}, err
}
