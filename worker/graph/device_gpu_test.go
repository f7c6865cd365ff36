//go:build gpu

package graph_test

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/ebitengine/purego"
	G "gorgonia.org/gorgonia"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// denseGraph returns the state of a gorgonia graph with 40 kB of weights. It passes their node to built.
func denseGraph(t *testing.T, built func(w *G.Node)) *worker.State {
	m, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y := graph.Input(g, "x", rows, 100), graph.Input(g, "y", rows, 100)
		w := graph.Param(g, "w", graph.Zeros(), 100, 100)
		built(w)
		out := G.Must(G.Mul(x, w))
		return graph.Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w}, Losses: G.Must(graph.SquaredError(out, y)), Outputs: out}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(1e-3)}
}

func afterEachStep(t *testing.T, device string, st *worker.State, body func(step int)) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv("GORUN_DEVICE", device)
	readSample := func(sample int, inputs ...[]float32) error {
		for i := range inputs[0] {
			inputs[0][i], inputs[1][i] = float32(1+(i+sample)%3), float32(1+i%5)
		}
		return nil
	}
	err := worker.Run(t.Context(), st, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 2, Batch: 2, Epochs: 5}) {
			if _, err := s.Train(step, readSample); err != nil {
				return err
			}
			body(step.Number + 1)
		}
		return s.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestKeptNodesAreCurrentOnGPU(t *testing.T) {
	seen := map[string][]float32{}
	for _, device := range []string{"cpu", "cuda"} {
		var w *G.Node
		afterEachStep(t, device, denseGraph(t, func(n *G.Node) { w = n }), func(step int) {
			values := w.Value().Data().([]float32)
			seen[device] = append(seen[device], values[4321])
			if step == 3 {
				values[4321] *= 2
			}
		})
	}
	if d := approx.MaxRelDiff(seen["cuda"], seen["cpu"], 0); !(d < 1e-4) {
		t.Errorf("a weight after each step: %v", seen)
	}
}

func TestWeightsStayOnGPUUnlessTheProgramHoldsThem(t *testing.T) {
	library, fake := cudatest.Library(t, os.Getenv)
	if !fake {
		t.Skip("needs the fake driver's counters")
	}
	handle, err := purego.Dlopen(library, purego.RTLD_NOW)
	if err != nil {
		t.Fatal(err)
	}
	var uploaded func() int32
	purego.RegisterLibFunc(&uploaded, handle, "fakeUploaded")
	for name, c := range map[string]struct {
		configure func(*worker.State)
		want      []int
	}{
		"default":         {func(*worker.State) {}, []int{1, 4, 5}},
		"Recompute":       {func(st *worker.State) { st.Recompute = true }, []int{1, 4, 5}},
		"Average":         {func(st *worker.State) { st.Average = 0.9 }, []int{1, 4, 5}},
		"Muon":            {func(st *worker.State) { st.Optimizer = &optimizer.Muon{} }, []int{1, 4, 5}},
		"ResidentWeights": {func(st *worker.State) { st.ResidentWeights = true }, []int{1, 4}},
	} {
		st := denseGraph(t, func(*G.Node) {})
		c.configure(st)
		var got []int
		afterEachStep(t, "cuda", st, func(step int) {
			if uploaded() >= 40_000 {
				got = append(got, step)
			}
			if step == 3 {
				st.Model.Params()
			}
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: steps %v uploaded the weights, want %v", name, got, c.want)
		}
	}
}
