package graph

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

const vocabulary, embedded = 9, 4

func bag(sparse bool) nn.Net {
	return nn.Net{
		Input: nn.Shape{5},
		Layer: nn.Sequential{
			nn.Embedding{Vocabulary: vocabulary, Width: embedded, Sparse: sparse}, nn.Flatten{}, nn.Linear{Out: 3},
		},
		Loss: nn.CrossEntropy{},
		Seed: 2,
	}
}

// bagGradients runs m, of two samples with words in common, backward.
func bagGradients(t *testing.T, m *Model) [][]float32 {
	t.Helper()
	if err := m.Compile(2); err != nil {
		t.Fatal(err)
	}
	in := m.Inputs()
	copy(kernels.As[float32](in[0].Data), []float32{1, 8, 3, 3, 0, 8, 8, 2, 1, 5})
	copy(kernels.As[float32](in[1].Data), []float32{1, 2})
	grads := make([][]float32, len(m.Params()))
	if _, err := m.Backward(func(param int, g []float32) { grads[param] = slices.Clone(g) }); err != nil {
		t.Fatal(err)
	}
	return grads
}

// The rows of a sparse gradient add up to that of the table, and the rest is as it was,
// whether or not gradients have memory given to them.
func TestSparseGradient(t *testing.T) {
	models := map[bool]*Model{}
	for _, sparse := range []bool{false, true} {
		m, err := Of(bag(sparse))
		if err != nil {
			t.Fatal(err)
		}
		models[sparse] = m
	}
	var m worker.Sparse = models[true]
	if got := m.SparseParams(); !slices.Equal(got, []int{0}) || len(models[false].SparseParams()) > 0 {
		t.Fatalf("gradients of %v are sparse, and without Sparse of %v; want [0] and none", got, models[false].SparseParams())
	}
	whole := bagGradients(t, models[false])
	for range 2 {
		got := bagGradients(t, models[true])
		sum := make([]float32, len(whole[0]))
		r := worker.Rows{Width: embedded, Packed: got[0]}
		if r.Len() != 10 {
			t.Errorf("%d rows for 10 words", r.Len())
		}
		for i := range r.Len() {
			number, g := r.At(i)
			for k, v := range g {
				sum[number*embedded+k] += v
			}
		}
		got[0] = sum
		for i := range whole {
			for j, want := range whole[i] {
				if !approx.Equal(got[i][j], want, 1e-6) {
					t.Errorf("gradient %d: [%d] is %g, want %g", i, j, got[i][j], want)
				}
			}
		}
		bound := make([][]float32, len(whole)) // the second time
		for i := range bound[1:] {
			bound[1+i] = make([]float32, len(whole[1+i]))
		}
		models[true].BindGradients(bound)
	}
}

// byHand looks words up in a graph that is drawn; change draws on.
func byHand(change func(table, words, losses *G.Node) (*G.Node, error)) (*Model, error) {
	return New(func(g *G.ExprGraph, rows int) (Net, error) {
		words := Input(g, "words", rows, 2)
		target := Input(g, "target", rows, embedded)
		table := Param(g, "table", Fill(0.5), vocabulary, embedded)
		taken, err := Apply(op.Embedding{Sparse: true}, table, words)
		if err != nil {
			return Net{}, err
		}
		mean, err := Apply(op.Sum{Axes: op.DimsOf(1)}, taken)
		if err != nil {
			return Net{}, err
		}
		losses, err := SquaredError(mean, target)
		if err != nil {
			return Net{}, err
		}
		if losses, err = change(table, words, losses); err != nil {
			return Net{}, err
		}
		return Net{Inputs: G.Nodes{words, target}, Params: G.Nodes{table}, Losses: losses, Outputs: mean}, nil
	})
}

// A sparse gradient is the same in a graph with an operator that falls back.
func TestSparseGradientWithFallback(t *testing.T) {
	run := func(change func(table, words, losses *G.Node) (*G.Node, error)) (*Model, []float32) {
		m, err := byHand(change)
		if err == nil {
			err = m.Compile(3)
		}
		if err != nil {
			t.Fatal(err)
		}
		copy(kernels.As[float32](m.Inputs()[0].Data), []float32{1, 2, 4, 4, 2, 0})
		m.BindGradients([][]float32{nil})
		var grad []float32
		if _, err := m.Backward(func(_ int, g []float32) { grad = slices.Clone(g) }); err != nil {
			t.Fatal(err)
		}
		return m, grad
	}
	_, want := run(func(_, _, losses *G.Node) (*G.Node, error) { return losses, nil })
	m, got := run(func(_, _, losses *G.Node) (*G.Node, error) {
		return G.ApplyOp(custom{"same"}, losses)
	})
	if !strings.Contains(m.Notice(), "custom same") {
		t.Fatalf("the notice is %q: this test shows nothing", m.Notice())
	}
	if !slices.Equal(got, want) || len(want) != 6*(1+embedded) {
		t.Errorf("rows are %v, want %v", got, want)
	}
}

// A table with rows for a gradient has no other use, and is a parameter itself.
func TestSparseGradientRefuses(t *testing.T) {
	_, err := byHand(func(table, words, losses *G.Node) (*G.Node, error) {
		again, err := Apply(op.Embedding{Sparse: true}, table, G.Must(G.Slice(words, nil, G.S(0))))
		if err != nil {
			return nil, err
		}
		return G.Add(losses, G.Must(G.Sum(again, 1)))
	})
	if err == nil || !strings.Contains(err.Error(), "gradient of table: it is used more than once, so its gradient can't be sparse") {
		t.Errorf("with two uses: %v", err)
	}
	_, err = New(func(g *G.ExprGraph, rows int) (Net, error) {
		words := Input(g, "words", rows, embedded)
		table := G.Must(Apply(op.Scale{By: 2}, Param(g, "table", Fill(0.5), vocabulary, embedded)))
		taken := G.Must(Apply(op.Embedding{Sparse: true}, table, G.Must(G.Slice(words, nil, G.S(0)))))
		return Net{Inputs: G.Nodes{words}, Params: childrenOf(table), Losses: G.Must(SquaredError(taken, words)), Outputs: taken}, nil
	})
	if err == nil || !strings.Contains(err.Error(), "it is sparse, and only the gradient of a parameter can be sparse") {
		t.Errorf("of a table that is computed: %v", err)
	}
}
