// Package export writes networks down as ONNX models: the same description that is trained,
// read for inference.
package export

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Names of a model's input and output.
const (
	Input  = "input"
	Output = "output"
)

// Source is a network that can be written down: an nn.Net, or a *graph.Model, whose operators
// are gorgonia's.
type Source interface {
	Build(to nn.Backend, rows int) (nn.Built, error)
}

// Network describes n without its loss: its output for its input. weight is the numbers of
// the parameter or state of that name. What trains only, as Dropout, is left out.
func Network(n Source, name string, weight func(name string) ([]float32, error)) (*onnx.Model, error) {
	m, err := outline(n)
	if err != nil {
		return nil, err
	}
	m.Name = name
	return m, fill(m, weight)
}

// outline is the graph with weights that have no numbers yet.
func outline(n Source) (*onnx.Model, error) {
	m, err := describe(n, 2)
	if err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	// What is written must not depend on the rows of a batch.
	other, err := describe(n, 3)
	if err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	if !reflect.DeepEqual(m.Nodes, other.Nodes) || !reflect.DeepEqual(m.Tensors, other.Tensors) {
		return nil, fmt.Errorf("export: the network is another one for another number of rows")
	}
	return m, nil
}

// fill gives the weights their numbers.
func fill(m *onnx.Model, weight func(name string) ([]float32, error)) error {
	for i := range m.Tensors {
		t := &m.Tensors[i]
		if t.Data != nil {
			continue // a constant
		}
		x, err := weight(t.Name)
		if err != nil {
			return fmt.Errorf("export: %w", err)
		}
		if want := op.Shape(t.Shape).Size(); len(x) != want {
			return fmt.Errorf("export: parameter %s has %d numbers, the network wants %d: is it another model's?", t.Name, len(x), want)
		}
		t.Data = floats(x)
	}
	return m.Check()
}

func floats(x []float32) []byte {
	out := make([]byte, 0, 4*len(x))
	for _, v := range x {
		out = binary.LittleEndian.AppendUint32(out, math.Float32bits(v))
	}
	return out
}

// describe makes the graph for batches of rows rows, with weights that have no numbers yet.
func describe(n Source, rows int) (*onnx.Model, error) {
	w := &writer{}
	built, err := n.Build(w, rows)
	if err != nil {
		return nil, err
	}
	m := &onnx.Model{
		Inputs:  []onnx.Value{{Name: Input, Type: onnx.Float32, Shape: dims(built.Input.Shape)}},
		Outputs: []onnx.Value{{Name: Output, Type: onnx.Float32, Shape: dims(built.Output.Shape)}},
	}
	last := built.Output.Of.(string)
	w.add("Identity", []string{last}, Output)
	m.Nodes, m.Tensors = w.nodes, w.tensors
	m = m.Until(m.Outputs[0])
	for _, node := range slices.Backward(m.Nodes) {
		if why := w.unknown[node.Out[0]]; why != nil {
			return nil, why
		}
	}
	return m, w.adopt(m)
}

// dims is a shape whose first dimension is the rows.
func dims(s nn.Shape) []onnx.Dim {
	out := []onnx.Dim{{Name: "rows"}}
	for _, d := range s[1:] {
		out = append(out, onnx.Dim{Size: d})
	}
	return out
}
