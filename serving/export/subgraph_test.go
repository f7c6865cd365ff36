package export_test

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// bundled saves t and returns the bundle's model.
func bundled(t *testing.T, trained export.Trained) *onnx.Model {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "m")
	if _, err := export.Save(dir, trained); err != nil {
		t.Fatal(err)
	}
	return must(bundle.Load(dir, 1))
}

// The batch sizes equal other dimensions of the graphs, which must not be taken for rows.
func TestAFinishedGraphTakesAnyNumberOfRows(t *testing.T) {
	bodies := maps.Clone(ordinary)
	bodies["rows as columns"] = unusual["rows as columns"]
	for name, b := range bodies {
		t.Run(name, func(t *testing.T) {
			reference := must(graph.New(b.build))
			for _, built := range []int{4, 12} {
				net := must(b.build(G.NewGraph(), built))
				file := bundled(t, export.Trained{Net: graph.Between(net.Inputs, G.Nodes{net.Outputs})})
				x := batch(2*built+1, 5)
				want := forward(t, reference, x)
				if answers(t, file, []op.View{x}, want).Mixes() && ordinary[name] != nil {
					t.Error("the engine does not batch the requests of several clients")
				}
			}
		})
	}
}

// doubles returns v as a tensor of float64.
func doubles(v op.View) *tensor.Dense {
	x := make([]float64, len(v.Data))
	for i := range x {
		x[i] = float64(v.Data[i])
	}
	return tensor.New(tensor.WithShape(v.Shape...), tensor.WithBacking(x))
}

func singles(v G.Value) op.View {
	out := op.View{Shape: op.Shape(v.Shape().Clone())}
	for _, x := range v.Data().([]float64) {
		out.Data = append(out.Data, float32(x))
	}
	return out
}

func twice(v op.View) op.View {
	return op.View{Shape: append(op.Shape{2 * v.Shape[0]}, v.Shape[1:]...), Data: slices.Concat(v.Data, v.Data)}
}

func TestAFinishedGraphAnswersAsGorgoniasMachine(t *testing.T) {
	const rows = 4
	g := G.NewGraph()
	x := G.NewMatrix(g, tensor.Float64, G.WithShape(rows, 5), G.WithName("x"))
	w := G.NewMatrix(g, tensor.Float64, G.WithShape(5, 3), G.WithName("output"), G.WithValue(doubles(batch(5, 3))))
	// The default scale and bias have the shape of the batch.
	h, scale, bias, norm, err := G.BatchNorm(G.Must(G.Mul(x, w)), nil, nil, 0.5, 1e-3)
	if err != nil {
		t.Fatal(err)
	}
	kept := G.Must(G.Div(G.Must(G.Tanh(h)), G.NewConstant(3.0)))
	dropped := G.Must(G.Dropout(kept, 0.5))
	var got G.Value
	G.Read(kept, &got)
	must(G.Grad(G.Must(G.Mean(dropped)), w, scale, bias))
	machine, input := G.NewTapeMachine(g, G.BindDualValues(w, scale, bias)), batch(rows, 5)
	defer machine.Close()
	run := func() {
		machine.Reset()
		if err := G.Let(x, doubles(input)); err != nil {
			t.Fatal(err)
		}
		if err := machine.RunAll(); err != nil {
			t.Fatal(err)
		}
	}
	part := graph.Between(G.Nodes{x}, G.Nodes{dropped}) // before the weights change
	run()
	if err := G.NewVanillaSolver(G.WithLearnRate(1)).Step(G.NodesToValueGrads(G.Nodes{w, scale, bias})); err != nil {
		t.Fatal(err)
	}
	nodes := len(g.AllNodes())
	file := bundled(t, export.Trained{Net: part})
	if len(g.AllNodes()) != nodes {
		t.Errorf("the graph has %d nodes after the export, want %d", len(g.AllNodes()), nodes)
	}
	if err := norm.SetTraining(false); err != nil {
		t.Fatal(err)
	}
	run()
	want := singles(got)
	answers(t, file, []op.View{input}, want)
	answers(t, file, []op.View{firstRow(input)}, firstRow(want))
	answers(t, file, []op.View{twice(input)}, twice(want))
}

func TestAFinishedGraphThatMixesRowsKeepsItsBatchSize(t *testing.T) {
	for name, b := range map[string]body{
		"similarities": func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.Mul(h, G.Must(G.Transpose(h)))) },
		"softmax":      func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.SoftMax(h, 0)) },
		"weights":      func(s *sketch, h *G.Node) *G.Node { return G.Must(G.Mul(s.param(12, 12), h)) },
		"centered": func(_ *sketch, h *G.Node) *G.Node {
			return G.Must(G.BroadcastSub(h, reshape(G.Must(G.Mean(h, 0)), 1, 12), nil, []byte{0}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &sketch{g: G.NewGraph(), rows: 12}
			x, input := graph.Input(s.g, "x", 12, 12), batch(12, 12)
			out := b(s, x)
			file := bundled(t, export.Trained{Net: graph.Between(G.Nodes{x}, G.Nodes{out})})
			if rows := file.Inputs[0].Shape[0]; rows != (onnx.Dim{Size: 12}) {
				t.Errorf("the model takes %v rows, want 12", rows)
			}
			machine := G.NewTapeMachine(s.g)
			defer machine.Close()
			if err := G.Let(x, tensor.New(tensor.WithShape(12, 12), tensor.WithBacking(slices.Clone(input.Data)))); err != nil {
				t.Fatal(err)
			}
			if err := machine.RunAll(); err != nil {
				t.Fatal(err)
			}
			answers(t, file, []op.View{input}, op.View{Shape: op.Shape{12, 12}, Data: out.Value().Data().([]float32)})
		})
	}
}

func TestAFinishedGraphWithSeveralInputsAndOutputs(t *testing.T) {
	s := &sketch{g: G.NewGraph(), rows: 3}
	ids := G.NewVector(s.g, tensor.Int, G.WithShape(3), G.WithName("ids"))
	noise := G.GaussianRandomNode(s.g, tensor.Float32, 0, 1, 3, 2)
	looked := G.Must(G.ByIndices(s.constant(func(i int) float32 { return float32(i) }, 5, 2), ids, 0))
	noisy := G.Must(G.Add(looked, noise))
	G.WithName("noisy")(noisy)
	file := bundled(t, export.Trained{Net: graph.Between(G.Nodes{ids, noise}, G.Nodes{looked, noisy})})
	want := "ids int64[rows] input_1 float32[rows,2] output float32[rows,2] noisy float32[rows,2]"
	inputs := []op.View{{Shape: op.Shape{2}, Data: []float32{4, 1}}, {Shape: op.Shape{2, 2}, Data: []float32{1, 1, 2, 2}}}
	e := answers(t, file, inputs,
		op.View{Shape: op.Shape{2, 2}, Data: []float32{8, 9, 2, 3}}, op.View{Shape: op.Shape{2, 2}, Data: []float32{9, 10, 4, 5}})
	if got := ports(e); got != want {
		t.Errorf("the ports are %s, want %s", got, want)
	}
	for want, part := range map[string]*graph.Subgraph{
		"random node":                 graph.Between(G.Nodes{ids}, G.Nodes{noisy}),
		"ids (3), which has no value": graph.Between(G.Nodes{noise}, G.Nodes{noisy}),
		"at least one input":          graph.Between(nil, G.Nodes{noisy}),
		"depend on no input":          graph.Between(G.Nodes{ids}, G.Nodes{s.param(3, 2)}),
	} {
		err := export.Check(filepath.Join(t.TempDir(), "m"), export.Trained{Net: part})()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
}
