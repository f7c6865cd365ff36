package graph

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

func TestAGraphIsFrozenAndScored(t *testing.T) {
	m, err := New(func(g *G.ExprGraph, rows int) (Net, error) {
		net, err := centred(g, rows)
		gain := Param(g, "gain", Fill(2), 1, 1)
		net.Params, net.Outputs = append(net.Params, gain), G.Must(G.Mul(net.Outputs, gain))
		net.Losses = G.Must(Apply(op.SquaredError{}, net.Outputs, net.Inputs[1]))
		return net, err
	})
	if err == nil {
		err = m.Freeze("w", "mean")
	}
	if err == nil {
		err = m.Compile(2)
	}
	if err != nil {
		t.Fatal(err)
	}
	copy(kernels.As[float32](m.Inputs()[0].Data), []float32{1, 2, 3, 4})
	var trained []string
	loss, err := m.Backward(func(param int, _ []float32) { trained = append(trained, m.Params()[param].Name) })
	if err != nil || !slices.Equal(trained, []string{"gain"}) || len(m.Observed()) > 0 {
		t.Fatalf("trains %v and observes %v, %v: want gain and nothing", trained, m.Observed(), err)
	}
	out, losses, err := m.Score()
	if err != nil {
		t.Fatal(err)
	}
	if got := kernels.As[float32](out.Data); !slices.Equal(got, []float32{6, 14}) || float64(losses[0]+losses[1]) != loss {
		t.Errorf("outputs %v with losses %v, want 6 and 14 with %v together", got, losses, loss)
	}
}
