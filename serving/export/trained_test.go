package export_test

import (
	"fmt"
	"log"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// exportBetween returns the model that computes out from x, and the warnings of its export.
func exportBetween(t *testing.T, x, out *G.Node) (*onnx.Model, string) {
	t.Helper()
	var warnings strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&warnings)
	file := bundled(t, export.Trained{Net: graph.Between(G.Nodes{x}, G.Nodes{out})})
	return file, warnings.String()
}

// runTape computes out for the input x on a new tape machine.
func runTape(t *testing.T, x, out *G.Node, input op.View, options ...G.VMOpt) op.View {
	t.Helper()
	machine := G.NewTapeMachine(x.Graph(), options...)
	defer machine.Close()
	if err := G.Let(x, doubles(input)); err != nil {
		t.Fatal(err)
	}
	if err := machine.RunAll(); err != nil {
		t.Fatal(err)
	}
	return singles(out.Value())
}

func inputLike(v op.View) *G.Node { return G.NodeFromAny(G.NewGraph(), doubles(v), G.WithName("x")) }

func TestBetweenPoolsAsTapeMachine(t *testing.T) {
	input := batch(3, 2*7*5)
	input.Shape = op.Shape{3, 2, 7, 5}
	kernel, stride := []int{2, 3}, []int{2, 2}
	cases := map[string]func(x *G.Node) (*G.Node, error){
		"same bottom and right padding": func(x *G.Node) (*G.Node, error) {
			return G.Sub(G.Must(G.MaxPool2D(x, kernel, []int{0, 1, 0, 0}, stride)), G.Must(G.MaxPool2D(x, kernel, []int{1, 1, 1, 0}, stride)))
		},
	}
	for _, pad := range [][]int{{0, 0}, {1, 1}, {0, 1, 0, 1}, {1, 0, 0, 2}, {0, 1, 2, 1}} {
		cases[fmt.Sprint("max ", pad)] = func(x *G.Node) (*G.Node, error) { return G.MaxPool2D(x, kernel, pad, stride) }
		cases[fmt.Sprint("average ", pad)] = func(x *G.Node) (*G.Node, error) { return G.AveragePool2D(x, kernel, pad, stride) }
	}
	for name, build := range cases {
		t.Run(name, func(t *testing.T) {
			x := inputLike(input)
			out := G.Must(build(x))
			want := runTape(t, x, out, input)
			file, _ := exportBetween(t, x, out)
			answers(t, file, []op.View{twice(input)}, twice(want))
		})
	}
}

func TestBetweenRecoversResetStatistics(t *testing.T) {
	for _, validated := range []bool{true, false} {
		input := batch(4, 3)
		x := inputLike(input)
		out, _, _, norm, err := G.BatchNorm(x, nil, nil, 0.5, 1e-3)
		if err != nil {
			t.Fatal(err)
		}
		if _, warnings := exportBetween(t, x, out); !strings.Contains(warnings, "untrained") {
			t.Errorf("before training, the warnings are %q, want one about untrained statistics", warnings)
		}
		want := runTape(t, x, out, input)
		if validated {
			want = runTape(t, x, out, input, G.EvalMode())
		}
		if err := norm.SetTraining(true); err != nil {
			t.Fatal(err)
		}
		file, warnings := exportBetween(t, x, out)
		answers(t, file, []op.View{input}, want)
		if validated != (warnings == "") {
			t.Errorf("validated = %v: the warnings are %q, want one only without validation", validated, warnings)
		}
	}
}

func TestBetweenWarnsOfLogProbabilities(t *testing.T) {
	input := batch(4, 3)
	x := inputLike(input)
	p := G.Must(G.SoftMax(x))
	want := runTape(t, x, p, input)
	if _, warnings := exportBetween(t, x, p); warnings != "" {
		t.Errorf("a plain softmax has the warnings %q", warnings)
	}
	G.Must(G.Log(p))
	for _, out := range (G.Nodes{p, reshape(p, 4, 3, 1)}) {
		if _, warnings := exportBetween(t, x, out); !strings.Contains(warnings, "G.Exp") {
			t.Errorf("the warnings for %v are %q, want the advice to use G.Exp", out.Op(), warnings)
		}
	}
	file, warnings := exportBetween(t, x, G.Must(G.Exp(p)))
	answers(t, file, []op.View{input}, want)
	if warnings != "" {
		t.Errorf("after following the advice, the warnings are %q", warnings)
	}
}
