// Package export writes networks down as ONNX models: the same description that is trained,
// read for inference.
package export

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Names of a model's input, if it has only one, and of its output, unless the program names it.
const (
	Input  = "input"
	Output = "output"
)

// Source is a network that can be exported: an nn.Net, a *graph.Model, or the *graph.Subgraph of a program
// that runs its own gorgonia graph.
type Source interface {
	Build(to nn.Backend, rows int) (nn.Built, error)
}

// Network describes n without its loss: its output for its input. weight is the numbers of
// the parameter or state of that name. What trains only, as Dropout, is left out.
func Network(n Source, name string, weight func(name string) ([]float32, error)) (*onnx.Model, error) {
	d, err := outline(n)
	if err != nil {
		return nil, err
	}
	d.Name = name
	return d.Model, fill(d.Model, weight)
}

// fill gives the weights their numbers.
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
