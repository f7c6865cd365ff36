package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// once returns data derived from node n, such as a lookup table, and calls the function make to build it on first
// use. All programs of a model share the cached data, like constants.
func once[T any](g *graph, n *onnx.Node, make func() (T, error)) (T, error) {
	if v, ok := g.constants.made.Load(n); ok {
		return v.(T), nil
	}
	v, err := make()
	if err == nil {
		g.constants.made.Store(n, v)
	}
	return v, err
}

// attribute returns a list attribute as float64 values. It also accepts the double-precision form, name_as_tensor.
func (g *graph) attribute(n *onnx.Node, name string) ([]float64, error) {
	for _, name := range []string{name, name + "_as_tensor"} {
		switch list := n.Attribute(name).(type) {
		case []float32:
			out := make([]float64, len(list))
			for i, v := range list {
				out[i] = float64(v)
			}
			return out, nil
		case onnx.Tensor:
			v, err := g.constants.read(list)
			if err != nil {
				return nil, err
			}
			v, err = g.as(v, Double)
			return numbers[float64](v.data), err
		}
	}
	return nil, nil
}

// table returns operand i of n as a matrix of rows × features. A vector is treated as one row.
func (g *graph) table(n *onnx.Node, i int) (Value, error) {
	v, err := g.in(n, i)
	if err != nil {
		return v, err
	}
	switch {
	case !floating(v.Type) && !isInteger(v.Type):
		return v, fmt.Errorf("input %d is %v, want numbers", i, v.Type)
	case len(v.Shape) == 1:
		return g.reshape(v, op.Shape{1, v.Shape[0]})
	case len(v.Shape) != 2:
		return v, fmt.Errorf("input %d has the shape %v, want rows of features", i, v.Shape)
	}
	return v, nil
}
