package translate

import (
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// distances replaces a Scan that computes the pairwise squared distances between the rows of two matrices. Exported
// nearest-neighbor and Gaussian process models use such a Scan over their whole training set. It returns ok = false
// for any other Scan.
func (g *graph) distances(n *onnx.Node, body *onnx.Model, in []Value) (v Value, ok bool, err error) {
	var operators []string
	for _, n := range body.Nodes {
		operators = append(operators, n.Op)
	}
	if !slices.Equal(operators, []string{"Identity", "Sub", "ReduceSumSquare", "Identity"}) || len(in) != 2 || g.wants(n, 0) {
		return v, false, nil
	}
	row, part, less, sum := body.Inputs[0].Name, body.Inputs[1].Name, &body.Nodes[1], &body.Nodes[2]
	x, to := in[0], in[1]
	axes := integers(sum, "axes")
	if has(sum, 1) { // since opset 18
		if list, err := g.constants.named(sum.In[1]); err == nil && list.Held == Whole && list.Shape.Size() == 1 {
			axes = []int{int(numbers[int64](list.data)[0])}
		}
	}
	switch {
	case less.In[0] != row || less.In[1] != part, sum.In[0] != less.Out[0], body.Nodes[3].In[0] != sum.Out[0], body.Outputs[1].Name != body.Nodes[3].Out[0],
		!slices.Equal(axes, []int{1}), integer(sum, "keepdims", 1) != 0,
		x.Type != onnx.Float32 || to.Type != onnx.Float32 || len(x.Shape) != 2 || len(to.Shape) != 2 || x.Shape[1] != to.Shape[1]:
		return v, false, nil
	}
	width := x.Shape[1]
	run := func(c *op.Call) {
		out := c.Out.Data
		for to := c.In[1].Data; len(to) > 0; to = to[width:] {
			for x := c.In[0].Data; len(x) > 0; x, out = x[width:], out[1:] {
				sum := 0.
				for i, v := range to[:width] {
					d := float64(x[i]) - float64(v)
					sum += d * d
				}
				out[0] = float32(sum)
			}
		}
	}
	v, err = g.compute("distances", Value{Type: onnx.Float32, Shape: op.Shape{to.Shape[0], x.Shape[0]}}, [][]int{{1, free}, {0, free}}, run, x, to)
	return v, true, err
}
