package explain

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	"github.com/gorun-ml/gorun/worker/translate"
)

// gradientProgram computes the gradients of one output with respect to a batch of input rows.
type gradientProgram struct {
	program   *program.Program
	rows      int // batch size; divides firstSteps
	width     int // elements per output row
	in        []program.Value
	seed      program.Value // output gradient: 1 for the explained element of each row
	gradients []program.Value
	free      sync.Pool // of *gradientRunner
}

// gradientRunner holds the buffers that one goroutine needs to run a gradientProgram.
type gradientRunner struct {
	step program.Step
	in   [][]float32
	seed []float32
}

// largeRow is the row size, in elements, from which rows are processed one at a time, because the backward pass
// keeps the activations of the whole batch.
const largeRow = 1 << 14

func (e *Explainer) buildGradientProgram() (*gradientProgram, error) {
	if t := e.about.Table; t != nil && len(t.Categories) > 0 {
		return nil, errors.New("categories have no gradient")
	}
	m, err := e.graph()
	if err != nil {
		return nil, err
	}
	m = translate.Simplify(m.Until(onnx.Value{Name: e.model.Outputs[e.output].Name}))
	constants, err := translate.NewConstants(m)
	if err != nil {
		return nil, err
	}
	trace := func(rows int) (*translate.Trace, error) {
		var inputs []translate.Input
		for _, s := range e.model.Inputs {
			inputs = append(inputs, translate.Input{Name: s.Name, Type: onnx.Float32, Shape: append(op.Shape{rows}, s.Shape[1:]...)})
		}
		return translate.Training{}.Trace(m, constants, inputs, rows)
	}
	if n, _ := e.Parts(); n < largeRow && !e.model.Mixes {
		if t, err := trace(firstSteps); err == nil && t.Apart {
			return differentiate(t, firstSteps)
		}
	}
	t, err := trace(1)
	if err != nil {
		return nil, err
	}
	return differentiate(t, 1)
}

// instruction is one operator call in a trace.
type instruction struct {
	op  op.Op
	in  []program.Value
	out program.Value
}

// differentiate appends a backward pass to the traced model t, and compiles a program that computes the output's
// gradients with respect to the inputs.
func differentiate(t *translate.Trace, rows int) (*gradientProgram, error) {
	varies := make(map[program.Value]bool) // values that depend on the inputs
	for _, v := range t.In {
		varies[v] = true
	}
	var forward []instruction
	_ = t.Steps(func(o op.Op, in []program.Value, out program.Value) error { // Steps fails only if the callback does
		for i, by := range o.Backward(t.Shapes(in)).Of {
			varies[out] = varies[out] || by != op.None && varies[in[i]]
		}
		forward = append(forward, instruction{o, in, out})
		return nil
	})
	s := &gradientProgram{rows: rows, width: t.Shape(t.Out).Size() / rows, in: t.In, seed: t.External("seed", t.Shape(t.Out))}
	gradient := map[program.Value]program.Value{t.Out: s.seed}
	for _, c := range slices.Backward(forward) {
		given, reached := gradient[c.out]
		if !reached || !varies[c.out] {
			continue
		}
		terms, err := t.Gradients(c.op, c.out, given, c.in...)
		if missing := (*translate.GradientError)(nil); errors.As(err, &missing) {
			node, _, _ := strings.Cut(missing.Error(), " has no gradient") // drop the advice, which applies to training
			return nil, fmt.Errorf("%s has no gradient", node)
		} else if err != nil {
			return nil, err
		}
		for i, by := range c.op.Backward(t.Shapes(c.in)).Of {
			if by == op.None || !varies[c.in[i]] {
				continue
			}
			if before, ok := gradient[c.in[i]]; ok {
				if terms[i], err = t.Apply(op.Add{}, before, terms[i]); err != nil {
					return nil, err
				}
			}
			gradient[c.in[i]] = terms[i]
		}
	}
	for _, v := range t.In {
		g, ok := gradient[v]
		if !ok {
			return nil, errors.New("no gradient reaches its input")
		}
		t.Want(g)
		s.gradients = append(s.gradients, g)
	}
	var err error
	s.program, err = t.Compile()
	return s, err
}

// runner returns an idle gradientRunner from the pool, or a new one. Its seed (the output gradient) is all zeros.
func (s *gradientProgram) runner() (*gradientRunner, error) {
	if w, ok := s.free.Get().(*gradientRunner); ok {
		return w, nil
	}
	step, err := program.CPU{}.Load(s.program)
	if err != nil {
		return nil, err
	}
	bind := func(v program.Value) []float32 {
		memory := make([]float32, s.program.Tensors[v].Shape.Size())
		step.Bind(v, memory)
		return memory
	}
	w := &gradientRunner{step: step, seed: bind(s.seed)}
	for _, v := range s.in {
		w.in = append(w.in, bind(v))
	}
	return w, nil
}
