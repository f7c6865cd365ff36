package inside

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// descend takes three steps on the loss sum(w^2) from w = (1, -2).
func descend(t *testing.T, s G.Solver) []float64 {
	g := G.NewGraph()
	w := G.NodeFromAny(g, tensor.New(tensor.WithBacking([]float64{1, -2})), G.WithName("w"))
	if _, err := G.Grad(G.Must(G.Sum(G.Must(G.Square(w)))), w); err != nil {
		t.Fatal(err)
	}
	vm := G.NewTapeMachine(g, G.BindDualValues(w))
	defer vm.Close()
	for range 3 {
		if err := vm.RunAll(); err != nil {
			t.Fatal(err)
		}
		if err := s.Step([]G.ValueGrad{w}); err != nil {
			t.Fatal(err)
		}
		vm.Reset()
	}
	return w.Value().Data().([]float64)
}

func TestAdamW(t *testing.T) {
	options := []G.SolverOpt{G.WithLearnRate(0.1), G.WithRho(0.5), G.WithBeta1(0.8), G.WithBeta2(0.9), G.WithEps(0.01)}
	if got := descend(t, G.NewAdamW(options...)); !slices.Equal(got, []float64{1, -2}) {
		t.Errorf("gorgonia's AdamW moves the weights to %v: if it trains correctly now, delete ours", got)
	}
	s, err := OpenSolver(G.NewAdamW(options...))
	if err != nil {
		t.Fatal(err)
	}
	// From torch.optim.AdamW(lr=0.1, weight_decay=0.5, betas=(0.8, 0.9), eps=0.01) in float64.
	want := []float64{0.5767002798188643, -1.431896879828334}
	if got := descend(t, s); !slices.EqualFunc(got, want, func(a, b float64) bool { return approx.Equal(a, b, 1e-12) }) {
		t.Errorf("got %v, want %v", got, want)
	}
}
