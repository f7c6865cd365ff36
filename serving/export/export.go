// Package export converts trained networks to ONNX models and saves them as bundles. It builds the inference graph
// from the same network definition that was trained. Training programs usually call [FromSession].
package export

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// The default names of an exported model's input and output. If a model has only one input, it is always named
// "input".
const (
	Input  = "input"
	Output = "output"
)

// Source is a network that can be exported: an nn.Net, a *graph.Model, or the *graph.Subgraph of a program
// that runs its own gorgonia graph.
type Source interface {
	Build(to nn.Backend, rows int) (nn.Built, error)
}

// Network converts n, without its loss, to an ONNX model. weight returns the values of the named parameter or state
// tensor. Training-only layers such as Dropout are omitted.
func Network(n Source, name string, weight func(name string) ([]float32, error)) (*onnx.Model, error) {
	d, err := outline(n)
	if err != nil {
		return nil, err
	}
	d.Name = name
	return d.Model, fill(d.Model, weight)
}

// fill sets the data of each weight tensor in m, which it looks up by name with the function weight, and then
// validates m.
func fill(m *onnx.Model, weight func(name string) ([]float32, error)) error {
	for i := range m.Tensors {
		t := &m.Tensors[i]
		if t.Data != nil {
			continue // a constant
		}
		x, err := weight(strings.TrimPrefix(t.Name, weightPrefix))
		if err != nil {
			return fmt.Errorf("export: %w", err)
		}
		if want := op.Shape(t.Shape).Size(); len(x) != want {
			return fmt.Errorf("export: parameter %s has %d elements, but the network needs %d: is it from a different model?", t.Name, len(x), want)
		}
		t.Data = floats(x)
	}
	return m.Check()
}

func floats(x []float32) []byte { return numeric.Encode(x...) }
