package graph

import (
	"maps"
	"testing"

	"github.com/gorun-ml/gorun/worker/internal/tensor"
	G "gorgonia.org/gorgonia"
)

func TestWeightUsesOfGraph(t *testing.T) {
	m, err := New(func(g *G.ExprGraph, rows int) (Net, error) {
		matrix := func(name string, shape ...int) *G.Node {
			return G.NewMatrix(g, G.Float32, G.WithName(name), G.WithShape(shape...), G.WithInit(G.GlorotU(1)))
		}
		x, y := matrix("x", rows, 5), matrix("y", rows, 3)
		first, second, last := matrix("first", 5, 6), matrix("second", 4, 6), matrix("last", 4, 3)
		hidden := G.Must(G.Tanh(G.Must(G.Mul(x, first))))
		hidden = G.Must(G.Tanh(G.Must(G.Mul(hidden, G.Must(G.Transpose(second))))))
		outputs := G.Must(G.Mul(hidden, last))
		losses := G.Must(G.Sum(G.Must(G.Square(G.Must(G.Sub(outputs, y)))), 1))
		return Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{first, second, last}, Losses: losses, Outputs: outputs}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	want := tensor.Uses{"first": {Hidden: true, InOut: true}, "second": {Hidden: true}, "last": {InOut: true}}
	if got, err := m.WeightUses(); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
}
