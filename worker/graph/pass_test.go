package graph

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var (
	_ worker.GradientBinder = (*Model)(nil)
	_ worker.Drawer         = (*Model)(nil)
	_ worker.Noticer        = (*Model)(nil)
	_ worker.Sure           = (*Model)(nil)
)

func TestBindGradients(t *testing.T) {
	for name, d := range networks {
		t.Run(name, func(t *testing.T) { checkBinding(t, newModel(t, d, 3)) })
	}
}

// checkBinding has m write its gradients elsewhere, over Compile too.
func checkBinding(t *testing.T, m *Model) {
	t.Helper()
	feed(m, 0)
	_, want := gradients(t, m)
	bound := make([][]float32, len(want))
	for i := range bound {
		bound[i] = make([]float32, len(want[i]))
	}
	m.BindGradients(bound)
	for _, rows := range []int{3, 5, 3} {
		if err := m.Compile(rows); err != nil {
			t.Fatal(err)
		}
		feed(m, 0)
		if _, err := m.Backward(func(param int, grad []float32) {
			if &grad[0] != &bound[param][0] {
				t.Errorf("gradient of %s is not where it was bound to", m.Params()[param].Name)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	compare(t, m, bound, want, 0)
	m.BindGradients(nil)
	clear(bound[0])
	_, got := gradients(t, m)
	compare(t, m, got, want, 0)
	if slices.ContainsFunc(bound[0], func(v float32) bool { return v != 0 }) {
		t.Error("gradients are still written to memory that is no longer bound")
	}
}

// A dropout's gradient drops what its result has dropped, of the samples that were drawn for.
func TestDraw(t *testing.T) {
	m := newModel(t, func(g *G.ExprGraph, rows int, _ tensor.Dtype) Net {
		x, w := Input(g, "x", rows, 4), Param(g, "w", Fill(1), 4, 1)
		y := G.Must(Apply(op.Linear{}, G.Must(Apply(op.Dropout{P: 0.5, Layer: "a"}, x)), w))
		return Net{Inputs: G.Nodes{x}, Params: G.Nodes{w}, Losses: G.Must(G.Reshape(y, tensor.Shape{rows})), Outputs: y}
	}, 2)
	feed(m, 0)
	run := func(epoch int, samples ...int) []float32 {
		m.Draw(1, epoch, samples)
		_, grads := gradients(t, m)
		return grads[0]
	}
	a := run(0, 7, 9)
	if !slices.Equal(a, run(0, 7, 9)) {
		t.Error("one draw gave two results")
	}
	if slices.Equal(a, run(0, 8, 10)) && slices.Equal(a, run(1, 7, 9)) {
		t.Error("other samples and another epoch gave the same result")
	}
	evaluated, err := m.Forward()
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := m.Forward(); !slices.Equal(evaluated.Data.Bytes, again.Data.Bytes) {
		t.Error("the evaluation is random")
	}
}

// What is said to be finite is so, and a wide layer's gradient is where nothing is out of bounds.
func TestFiniteGradient(t *testing.T) {
	m := newModel(t, func(g *G.ExprGraph, rows int, _ tensor.Dtype) Net {
		x, w := Input(g, "x", rows, 32), Param(g, "w", Fill(1), 32, 64)
		y := G.Must(Apply(op.Linear{}, x, w))
		return Net{Inputs: G.Nodes{x}, Params: G.Nodes{w}, Losses: G.Must(G.Sum(G.Must(G.HadamardProd(y, y)), 1)), Outputs: y}
	}, 3)
	nan, inf := float32(math.NaN()), float32(math.Inf(1))
	for _, c := range []struct {
		first        float32
		sure, finite bool
	}{{1, true, true}, {1e18, true, true}, {-2e19, false, false}, {1.2e19, false, true}, {nan, false, false}, {-inf, false, false}} {
		feed(m, 0)
		kernels.As[float32](m.Inputs()[0].Data)[0] = c.first
		if _, err := m.Backward(func(_ int, grad []float32) {
			if sure, finite := m.FiniteGradient(), kernels.Finite(grad); sure != c.sure || finite != c.finite {
				t.Errorf("with %v: sure to be finite: %t, want %t; finite: %t, want %t", c.first, sure, c.sure, finite, c.finite)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStepsAllocateNothing(t *testing.T) {
	for name, d := range networks {
		m := newModel(t, d, 4)
		feed(m, 0)
		ready := func(int, []float32) {}
		if n := testing.AllocsPerRun(5, func() {
			if _, err := m.Backward(ready); err != nil {
				t.Fatal(err)
			}
		}); n > 0 {
			t.Errorf("%s: a step allocates %v times", name, n)
		}
	}
}
