package graph

import (
	"strings"
	"testing"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// A graph that was trained on gorgonia's machine is not exported if that machine computes it wrongly, unless the
// export reproduces its values.
func TestBetweenRefusesWhatGorgoniaComputesWrongly(t *testing.T) {
	type pool = func(*G.Node, tensor.Shape, []int, []int) (*G.Node, error)
	pooled := func(f pool, pad ...int) func(*G.Node) (*G.Node, error) {
		return func(x *G.Node) (*G.Node, error) { return f(x, tensor.Shape{2, 2}, pad, []int{1, 1}) }
	}
	for i, c := range []struct {
		build   func(x *G.Node) (*G.Node, error)
		refused string
	}{
		{pooled(G.AveragePool2D, 0, 0), ""},
		{pooled(G.MaxPool2D, 0, 1, 1, 0), ""},
		{pooled(G.MaxPool2D, 1, 1), ""},
		{func(x *G.Node) (*G.Node, error) { return G.Mean(x, 2) }, "G.Sum or G.Mean"},
		{func(x *G.Node) (*G.Node, error) { return G.Mean(x, 3) }, ""},
		{func(x *G.Node) (*G.Node, error) { return G.ByIndices(x, constant(x.Graph(), "i", []int{1, 0}, 2), 0) }, ""},
	} {
		for _, dt := range []tensor.Dtype{tensor.Float32, tensor.Float64} {
			x := node(G.NewGraph(), dt, "x", nil, 3, 2, 3, 5)
			_, err := Between(G.Nodes{x}, G.Nodes{G.Must(c.build(x))}).Weights()
			if (err != nil) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), "wrong values for "+c.refused) {
				t.Errorf("case %d in %v: Weights = %v, want a refusal of %q", i, dt, err, c.refused)
			}
		}
	}
}
