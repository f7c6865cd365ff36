package export_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// twoHeads has the target between its two inputs, and a weight with the name of an output.
func twoHeads(g *G.ExprGraph, rows int) (graph.Net, error) {
	x, y, gate := graph.Input(g, "x", rows, 2), graph.Input(g, "y", rows, 2), graph.Input(g, "gate", rows, 2)
	w := graph.Param(g, "value", graph.Fill(2), 2, 2)
	policy := G.Must(G.HadamardProd(G.Must(G.Mul(x, w)), gate))
	return graph.Net{
		Inputs: G.Nodes{x, y, gate}, Params: G.Nodes{w}, Losses: G.Must(graph.SquaredError(policy, y)), Outputs: policy,
		NamedOutputs: map[string]*G.Node{"value": G.Must(G.Sum(policy, 1)), "policy": policy, "gates": G.Must(G.Neg(gate))},
	}, nil
}

func TestSeveralInputsAndOutputs(t *testing.T) {
	m := must(graph.New(twoHeads))
	column := &data.Numbers{Values: []float32{1, 2, 3, 4}, Each: 2}
	trained := export.Trained{
		Net: m, Tensors: []checkpoint.Tensor{checkpoint.Tensor(m.Params()[0])},
		Samples: must(data.New(column, column, data.Divide(column, 10))),
	}
	saved, noted := filepath.Join(t.TempDir(), "m"), filepath.Join(t.TempDir(), "m")
	must(export.Save(saved, trained))
	if _, _, err := export.Checkpoint(noted, checkpoint.Meta{Extra: export.Notes(trained)()}, trained.Tensors); err != nil {
		t.Fatal(err)
	}
	row := func(x ...float32) op.View { return op.View{Shape: op.Shape{1, 2}, Data: x} }
	for _, dir := range []string{saved, noted} {
		e := answers(t, must(bundle.Load(dir, 1)), []op.View{row(1, 2), row(10, 5)},
			row(6, 3), row(-1, -0.5), op.View{Shape: op.Shape{1}, Data: []float32{9}})
		want := "x float32[rows,2] gate float32[rows,2] policy float32[rows,2] gates float32[rows,2] value float32[rows]"
		if got := ports(e); got != want {
			t.Errorf("the ports are %s, want %s", got, want)
		}
	}
	var means []float64
	for _, d := range must(bundle.Describe(saved, 1)).Baseline {
		if strings.HasPrefix(d.Name, "gate.") {
			means = append(means, d.Mean)
		}
	}
	if !slices.Equal(means, []float64{2, 3}) {
		t.Errorf("the baseline has the means %v for gate, want those of the raw samples, [2 3]", means)
	}
	trained.Samples = must(data.New(column, column))
	if err := export.Check(saved, trained)(); err == nil || !strings.Contains(err.Error(), "column 2 is the input gate") {
		t.Errorf("with a column missing: %v", err)
	}
}

func TestBadNamedOutputsAreRefused(t *testing.T) {
	with := func(name string, node func(graph.Net) *G.Node) (*graph.Model, error) {
		return graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
			net := must(twoHeads(g, rows))
			net.NamedOutputs[name] = node(net)
			return net, nil
		})
	}
	_, err := with("z", func(graph.Net) *G.Node { return nil })
	if err == nil || !strings.Contains(err.Error(), `NamedOutputs["z"]`) {
		t.Errorf("with a nil node: %v", err)
	}
	m := must(with("gate", func(net graph.Net) *G.Node { return net.Losses }))
	if _, err := export.Network(m, "net", nil); err == nil || !strings.Contains(err.Error(), `are named "gate"`) {
		t.Errorf("with the name of an input: %v", err)
	}
}

func TestTokensAndTheirMask(t *testing.T) {
	m := must(graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		s := &sketch{g: g, rows: rows}
		tokens, mask := G.NewMatrix(g, tensor.Int, G.WithShape(rows, 3), G.WithName("tokens")), graph.Input(g, "mask", rows, 3)
		words := reshape(G.Must(G.ByIndices(s.param(9, 4), reshape(tokens, 3*rows), 0)), rows, 3, 4)
		kept := G.Must(G.BroadcastHadamardProd(words, reshape(mask, rows, 3, 1), nil, []byte{2}))
		pooled := G.Must(G.Sum(kept, 1))
		net := s.net(pooled, tokens, mask)
		net.NamedOutputs = map[string]*G.Node{"dropped": G.Must(G.Dropout(pooled, 0.5))}
		return net, nil
	}))
	inputs := []op.View{
		{Shape: op.Shape{2, 3}, Data: []float32{8, 1, 0, 2, 2, 5}}, {Shape: op.Shape{2, 3}, Data: []float32{1, 1, 0, 1, 0, 1}},
	}
	pooled := forward(t, m, inputs...)
	e := answers(t, written(t, m), inputs, pooled, pooled)
	want := "tokens int64[rows,3] mask float32[rows,3] output float32[rows,4] dropped float32[rows,4]"
	if got := ports(e); got != want || e.Mixes() {
		t.Errorf("the ports are %s and Mixes is %v, want %s and false", got, e.Mixes(), want)
	}
}
