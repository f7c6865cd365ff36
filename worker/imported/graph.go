package imported

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/translate"
)

// graph is the nn.Layer that computes an ONNX file's graph up to one named value.
type graph struct {
	file     *File
	prepared func() (*plan, error)
}

// A plan is an ONNX graph that has been prepared for training at any batch size: its nodes are fused, and its
// tensors are divided into parameters and constants.
type plan struct {
	file      *File
	written   *onnx.Model // the nodes as they are in the file
	joined    *onnx.Model // the nodes after fusion, as they are translated
	constants *translate.Constants
	training  translate.Training
	single    bool     // the graph supports only a batch size of 1
	result    nn.Shape // output shape of one row
}

func newGraph(f *File, value string) graph {
	return graph{f, sync.OnceValues(func() (*plan, error) { return f.plan(value) })}
}

func (f *File) plan(value string) (*plan, error) {
	p := &plan{file: f, written: f.model.Until(onnx.Value{Name: value})}
	if len(p.written.Nodes) == 0 {
		return nil, fmt.Errorf("no node of the file produces %q: its last values are %s", value, strings.Join(f.lastValues(), ", "))
	}
	p.joined = translate.Join(p.written)
	if err := p.arrange(); err != nil {
		return nil, err
	}
	fixed := *p.joined
	fixed.Tensors = nil
	for _, t := range p.joined.Tensors {
		if f.trained[t.Name] {
			p.training.Parameters = append(p.training.Parameters, t)
		} else {
			fixed.Tensors = append(fixed.Tensors, t)
		}
	}
	var err error
	if p.constants, err = translate.NewConstants(&fixed); err != nil {
		return nil, err
	}
	// Parameters that the result does not depend on would get no gradient, so treat them as constants.
	t, err := p.trace(2)
	if err != nil {
		return nil, err
	}
	reached, all := influences(t), p.training.Parameters
	p.training.Parameters = nil
	for i, tensor := range all {
		if reached[t.Parameters[i]] {
			p.training.Parameters = append(p.training.Parameters, tensor)
		} else {
			fixed.Tensors = append(fixed.Tensors, tensor)
		}
	}
	if len(p.training.Parameters) < len(all) {
		p.constants, err = translate.NewConstants(&fixed)
	}
	return p, err
}

// lastValues lists the outputs of the graph's last nodes, for an error message. They are the most likely places to
// attach a new head.
func (f *File) lastValues() (names []string) {
	for _, n := range slices.Backward(f.model.Nodes) {
		if n.Op != "Constant" && len(names) < 8 {
			names = append(names, fmt.Sprintf("%q (%s)", n.Out[0], n.Op))
		}
	}
	slices.Reverse(names)
	return names
}

// arrange determines whether the graph can run on a whole batch or only on one row at a time. It returns an error
// if the rows are not independent, because ranks split and pad a batch arbitrarily. It uses the same analysis as
// model serving, and so treats the weights as constants.
func (p *plan) arrange() error {
	constants, err := translate.NewConstants(p.joined)
	if err != nil {
		return err
	}
	p.training.Widen = p.file.rows == 1
	var traces [3]*translate.Trace // for 1, 2 and 3 rows
	var errs [3]error
	for i := range traces {
		traces[i], errs[i] = p.training.Trace(p.joined, constants, p.file.sized(i+1), i+1)
	}
	rowOf := func(i int) nn.Shape {
		if errs[i] != nil {
			return nil
		}
		if s := traces[i].Shape(traces[i].Out); len(s) > 0 && s[0] == i+1 {
			return s[1:]
		}
		return nil
	}
	p.result = rowOf(0)
	batched := p.result != nil && !slices.ContainsFunc([]int{1, 2}, func(i int) bool {
		return rowOf(i) == nil || !rowOf(i).Equal(p.result) || !traces[i].Apart
	})
	switch {
	case batched && traces[1].SameRows(traces[2]):
	case errs[0] != nil && p.file.rows > 1:
		return fmt.Errorf("the file has a fixed batch size of %d: export it with a dynamic first dimension: %w", p.file.rows, errs[0])
	case errs[0] != nil:
		return errs[0]
	case p.result != nil && (p.file.rows == 1 || errs[1] != nil):
		p.single = true
	default:
		return errors.New("the rows of a batch are not independent in the computation of " + p.joined.Outputs[0].Name +
			", so ranks cannot split the batch: each output row must depend only on the same input row")
	}
	return nil
}

// sized returns the model's inputs with a batch dimension of size rows in front of their shapes.
func (f *File) sized(rows int) []translate.Input {
	inputs := slices.Clone(f.inputs)
	for i, in := range inputs {
		inputs[i].Shape = append(nn.Shape{rows}, in.Shape...)
	}
	return inputs
}

// trace translates the graph for a batch size of rows, or for one row if the graph supports no more.
func (p *plan) trace(rows int) (*translate.Trace, error) {
	if p.single {
		rows = 1
	}
	return p.training.Trace(p.joined, p.constants, p.file.sized(rows), rows)
}

// piece returns the ONNX nodes as they are in the file, as a subgraph for an exporter to embed (see
// nn.Builder.Whole). Its inputs are the file's inputs, followed by the parameters.
func (p *plan) piece() *onnx.Model {
	m := *p.written
	m.Inputs = nil
	for _, in := range p.file.inputs {
		v := onnx.Value{Name: in.Name, Type: in.Type, Shape: []onnx.Dim{{Name: "rows"}}}
		if p.single || p.file.rows == 1 {
			v.Shape[0] = onnx.Dim{Size: 1}
		}
		for _, size := range in.Shape {
			v.Shape = append(v.Shape, onnx.Dim{Size: size})
		}
		m.Inputs = append(m.Inputs, v)
	}
	parameter := make(map[string]bool)
	for _, t := range p.training.Parameters {
		m.Inputs, parameter[t.Name] = append(m.Inputs, onnx.Value{Name: t.Name, Type: t.Type}), true
	}
	m.Tensors = slices.DeleteFunc(slices.Clone(m.Tensors), func(t onnx.Tensor) bool { return parameter[t.Name] })
	return &m
}
