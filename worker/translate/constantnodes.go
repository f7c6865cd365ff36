package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// constants returns the translators of the ONNX operators whose results are known at translation time, such as
// Shape and Range.
func constants() family {
	return family{
		"Constant": func(*graph, *onnx.Node) error { return nil }, // NewConstants has already read it
		"ConstantOfShape": func(g *graph, n *onnx.Node) error {
			to, err := g.list(n, 0)
			if err != nil {
				return err
			}
			one := constantOf(onnx.Float32, nil, float32(0))
			if t, ok := n.Attribute("value").(onnx.Tensor); ok {
				if one, err = g.constants.read(t); err != nil {
					return err
				}
			}
			if one, err = g.reshape(one, op.Shape{}); err != nil {
				return err
			}
			v, err := g.stretch(one, op.Shape(to))
			return g.result(n, v, err)
		},
		"Shape": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			if err != nil {
				return err
			}
			within := func(a int) int {
				if a < 0 {
					a += len(v.Shape)
				}
				return min(max(a, 0), len(v.Shape))
			}
			var sizes []int64
			for _, d := range v.Shape[within(integer(n, "start", 0)):max(within(integer(n, "start", 0)), within(integer(n, "end", len(v.Shape))))] {
				sizes = append(sizes, int64(d))
			}
			return g.result(n, constantOf(onnx.Int64, op.Shape{len(sizes)}, sizes...), nil)
		},
		"Size": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			return g.result(n, constantOf(onnx.Int64, nil, int64(v.Shape.Size())), err)
		},
		"Range": sequence,
	}
}

// sequence translates the ONNX operator Range into a constant.
func sequence(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	var bounds [3]float64
	for i := range bounds {
		if bounds[i], err = g.scalar(n, i); err != nil {
			return err
		}
	}
	count := max(math.Ceil((bounds[1]-bounds[0])/bounds[2]), 0)
	if !(count <= maxIndexList) {
		return fmt.Errorf("the range from %v to %v by %v is too long", bounds[0], bounds[1], bounds[2])
	}
	list := make([]float64, int(count))
	for i := range list {
		list[i] = bounds[0] + float64(i)*bounds[2]
	}
	v, err := g.cast(constantOf(onnx.Float64, op.Shape{len(list)}, list...), in[0].Type)
	return g.result(n, v, err)
}
