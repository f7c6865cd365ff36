package export_test

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

func normalised(x *G.Node) *G.Node {
	y, _, _, _, err := G.BatchNorm(x, nil, nil, 0.5, 1e-5)
	return G.Must(y, err)
}

// What graph.New rewrites or binds is exported as the model computes it after a step.
func TestGorgoniasHabitsAreExported(t *testing.T) {
	var factor *G.Node
	for name, b := range map[string]body{
		"Dropout": func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.Dropout(h, 0.5)) },
		"Dropout of time steps": func(s *sketch, h *G.Node) *G.Node {
			steps := G.Must(G.Dropout(G.Must(G.Transpose(reshape(h, s.rows, 3, 4), 1, 0, 2)), 0.5))
			return G.Must(G.Sum(steps, 0))
		},
		"BatchNorm":           func(_ *sketch, h *G.Node) *G.Node { return normalised(h) },
		"BatchNorm of images": func(s *sketch, h *G.Node) *G.Node { return normalised(reshape(h, s.rows, 3, 2, 2)) },
		"BatchNorm of time steps": func(s *sketch, h *G.Node) *G.Node {
			return reshape(normalised(reshape(h, 3*s.rows, 4)), s.rows, 12)
		},
		"frozen": func(s *sketch, h *G.Node) *G.Node {
			return G.Must(G.Mul(h, graph.Param(s.g, "frozen", G.GlorotN(1), 12, 3)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
				factor = G.NewScalar(g, tensor.Float32, G.WithName("factor"), G.WithValue(float32(1)))
				net, err := body(func(s *sketch, h *G.Node) *G.Node { return G.Must(G.Mul(b(s, h), factor)) }).build(g, rows)
				net.Losses = G.Must(G.Mean(net.Losses))
				return net, err
			})
			if err != nil {
				t.Fatal(err)
			}
			x := batch(7, 5)
			forward(t, m, x)
			must(m.Backward(func(int, []float32) {}))
			m.Absorb(m.Observed(), 7)
			if err := G.Let(factor, float32(3)); err != nil {
				t.Fatal(err)
			}
			file := written(t, m)
			answers(t, file, []op.View{x}, forward(t, m, x))
		})
	}
}

// For 2 to 9 rows, gorgonia takes the unnamed input for one of the unnamed weights.
func TestUnnamedNodesAreExported(t *testing.T) {
	m, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		s, x := &sketch{g: g, rows: rows}, graph.Input(g, "", rows, 5)
		var parts G.Nodes
		for width := 2; width <= 9; width++ {
			s.params = append(s.params, graph.Param(g, "", G.GlorotN(1), width, 5))
			parts = append(parts, G.Must(G.Mul(x, G.Must(G.Transpose(s.params[width-2])))))
		}
		return s.net(G.Must(G.Concat(1, parts...)), x), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	x := batch(4, 5)
	answers(t, written(t, m), []op.View{x}, forward(t, m, x))
}

// An export calls build for other numbers of rows, which must not leave the program with nodes of the wrong shape.
func TestLetOfABatchSizedNodeWorksAfterAnExport(t *testing.T) {
	var offset *G.Node
	m, err := graph.New(body(func(s *sketch, h *G.Node) *G.Node {
		offset = graph.Param(s.g, "offset", graph.Zeros(), s.rows, 12)
		return G.Must(G.Add(h, offset))
	}).build)
	if err != nil {
		t.Fatal(err)
	}
	forward(t, m, op.View{Shape: op.Shape{11, 5}})
	written(t, m)
	want := noise(1, 11*12)
	if err := G.Let(offset, tensor.New(tensor.WithShape(11, 12), tensor.WithBacking(want))); err != nil {
		t.Fatal(err)
	}
	if got := kernels.As[float32](must(m.Forward()).Data); !slices.Equal(got, want) {
		t.Errorf("the outputs for inputs of 0 are %v, want the offset %v", got, want)
	}
}
