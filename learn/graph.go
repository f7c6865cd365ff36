package learn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// rows is the symbolic batch dimension, which comes first in all inputs and outputs of a saved ONNX graph.
var rows = onnx.Dim{Name: "rows"}

// matrix declares a float32 graph value of shape (rows, width).
func matrix(name string, width int) onnx.Value {
	return onnx.Value{Name: name, Type: onnx.Float32, Shape: []onnx.Dim{rows, {Size: width}}}
}

// widthOf returns the number of columns of an ONNX graph's only input or output. It returns 0 if values is not a
// single float32 matrix.
func widthOf(values []onnx.Value) int {
	if len(values) != 1 || values[0].Type != onnx.Float32 || len(values[0].Shape) != 2 {
		return 0
	}
	return values[0].Shape[1].Size
}

// join combines a chain of models into one ONNX graph, in which each model's output is the next one's input. The
// graph outputs the last model's scores. The names within each model's graph are prefixed with its position in the
// chain.
func join(columns int, chain []Model) (*onnx.Model, error) {
	if len(chain) == 0 {
		return nil, errors.New("there is no model to save: pass at least one")
	}
	whole := &onnx.Model{Inputs: []onnx.Value{matrix("input", columns)}}
	last := whole.Inputs[0]
	for i, model := range chain {
		m, err := model.ONNX()
		if err != nil {
			return nil, fmt.Errorf("model %d of the chain: %w", i+1, err)
		}
		switch takes, given := widthOf(m.Inputs), last.Shape[1].Size; {
		case takes == 0 || widthOf(m.Outputs) == 0:
			return nil, fmt.Errorf("model %d of the chain must take one matrix of float32 and return one, each with a fixed number of columns", i+1)
		case takes != given:
			return nil, fmt.Errorf("model %d of the chain takes %d columns and is given %d: "+
				"pass the table as it was opened, and every preprocessing model in order", i+1, takes, given)
		}
		prefix, input := fmt.Sprintf("%d/", i+1), m.Inputs[0].Name
		m = m.Renamed(func(name string) string {
			if name == input {
				return last.Name
			}
			return prefix + name
		})
		for k, n := range m.Nodes {
			n.Name = prefix + cmp.Or(n.Name, fmt.Sprintf("%s_%d", n.Op, k))
			whole.Nodes = append(whole.Nodes, n)
		}
		whole.Tensors = append(whole.Tensors, m.Tensors...)
		if whole.Sets, err = merged(whole.Sets, m); err != nil {
			return nil, fmt.Errorf("model %d of the chain: %w", i+1, err)
		}
		last = matrix(m.Outputs[0].Name, widthOf(m.Outputs))
	}
	whole.Outputs = []onnx.Value{last}
	return whole, whole.Check()
}

// merged returns sets with the ONNX operator sets of m added. It returns an error if m needs a different version of
// a set that is already listed.
func merged(sets []onnx.Set, m *onnx.Model) ([]onnx.Set, error) {
	for _, s := range append([]onnx.Set{{Version: m.Set("")}}, m.Sets...) {
		switch at := slices.IndexFunc(sets, func(other onnx.Set) bool { return other.Domain == s.Domain }); {
		case at < 0:
			sets = append(sets, s)
		case sets[at] != s:
			return nil, fmt.Errorf("it uses version %d of the operator set %q, but an earlier model uses %d: "+
				"an ONNX file allows only one", s.Version, s.Domain, sets[at].Version)
		}
	}
	return sets, nil
}

// linked takes an ONNX graph that outputs raw scores, and returns a copy that applies the link function to turn
// them into predictions. The copy's outputs are named:
//
//   - "label" and "probabilities" for a classifier
//   - "cluster" for clustering
//   - "prediction" for regression
//   - "components" otherwise
func linked(scores *onnx.Model, link Link, labels []string, targeted bool) (*onnx.Model, error) {
	m := *scores
	m.Nodes, m.Tensors = slices.Clone(m.Nodes), slices.Clone(m.Tensors)
	x, width := m.Outputs[0].Name, widthOf(m.Outputs)
	add := onnxbuild.Into(&m.Nodes).NamedBy(func(op string, _ int) string { return "link/" + op }).Add
	across, flat := onnx.Attribute{Name: "axis", Value: int64(1)}, onnx.Attribute{Name: "keepdims", Value: int64(0)}
	switch {
	case link == Logistic && width == 1 && len(labels) == 2:
		// The sigmoid of −x is exact where 1 − sigmoid(x) would round to 0.
		x = add("Concat", "link/logits", []string{add("Neg", "link/against", []string{x}), x}, across)
		add("Sigmoid", "probabilities", []string{x})
	case link == Softmax && width == len(labels):
		add("Softmax", "probabilities", []string{x}, across)
	case link == Logistic || link == Softmax:
		return nil, fmt.Errorf("the model has %d scores for the table's %d classes: save it with the table that it was trained on", width, len(labels))
	case link == Nearest:
		m.Outputs = []onnx.Value{{Name: add("ArgMax", "cluster", []string{x}, across, flat), Type: onnx.Int64, Shape: []onnx.Dim{rows}}}
		return &m, nil
	case link == Exp:
		m.Outputs = []onnx.Value{matrix(add("Exp", "prediction", []string{x}), width)}
		return &m, nil
	case link == None:
		name := "components"
		if targeted && width == 1 {
			name = "prediction"
		}
		m.Outputs = []onnx.Value{matrix(add("Identity", name, []string{x}), width)}
		return &m, nil
	default:
		return nil, fmt.Errorf("unknown link %d", link)
	}
	names := onnx.Tensor{Name: "link/labels", Type: onnx.String, Shape: []int{len(labels)}}
	for _, label := range labels {
		names.Data = serving.AppendString(names.Data, label)
	}
	m.Tensors = append(m.Tensors, names)
	add("Gather", "label", []string{names.Name, add("ArgMax", "link/class", []string{x}, across, flat)})
	m.Outputs = []onnx.Value{{Name: "label", Type: onnx.String, Shape: []onnx.Dim{rows}}, matrix("probabilities", len(labels))}
	return &m, nil
}
