//go:build gpu

package graph

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/internal/resident"
)

// solveOnGPU minimizes Σw² on the store's GPU, and returns the final weights and moments. The solver runs there too if
// onGPU is set.
func solveOnGPU(t *testing.T, store *resident.Store, onGPU bool, dt tensor.Dtype, solver G.Solver) (state []byte) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	random, initial := rand.New(rand.NewPCG(6, 1)), make([]float32, 3*257)
	for i := range initial {
		initial[i] = float32(random.NormFloat64()) * []float32{1, 1, 0, 1e-20, 1e-38}[i%5]
	}
	g := G.NewGraph()
	w := G.NewMatrix(g, dt, G.WithShape(3, 257), G.WithName("w"), G.WithInit(G.Zeroes()))
	weights := inside.Vector(w.Value())
	kernels.Convert(weights, kernels.Of(initial))
	_, err := G.Grad(G.Must(G.Sum(G.Must(G.Square(w)))), w)
	check(err)
	vm := NewMachine(g, MachineConfig{Float32: true, Device: store, Notify: func(line string) { t.Error(line) }}, G.BindDualValues(w))
	defer vm.Close()
	opened, err := inside.OpenSolver(solver)
	check(err)
	if onGPU {
		opened.Accelerator = store
		check(store.Keep(dt.String(), weights))
	}
	for range 4 {
		check(vm.RunAll())
		check(opened.Step([]G.ValueGrad{w}))
		vm.Reset()
	}
	moments := func() (all []byte) {
		for k := range opened.Moments {
			all = append(all, inside.Vector(opened.Moment(0, k)).Bytes...)
		}
		return all
	}
	stale := moments()
	check(store.Trim())
	if onGPU && opened.Moments > 0 && bytes.Equal(stale, moments()) {
		t.Errorf("the moments of %T were on the host", solver)
	}
	return append(moments(), weights.Bytes...)
}

func TestSolversOnGPUMatchCPUExactly(t *testing.T) {
	var store resident.Store
	store.Use(openGPU(t), func(err error) { t.Error(err) })
	defer store.Trim()
	options := []G.SolverOpt{G.WithL1Reg(0.03), G.WithL2Reg(0.07), G.WithBatchSize(3), G.WithClip(0.3)}
	for _, newSolver := range []func(...G.SolverOpt) G.Solver{
		func(o ...G.SolverOpt) G.Solver { return G.NewVanillaSolver(o...) },
		func(o ...G.SolverOpt) G.Solver { return G.NewMomentum(o...) },
		func(o ...G.SolverOpt) G.Solver { return G.NewRMSPropSolver(o...) },
		func(o ...G.SolverOpt) G.Solver { return G.NewAdaGradSolver(o...) },
		func(o ...G.SolverOpt) G.Solver { return G.NewAdamSolver(o...) },
	} {
		for _, dt := range []tensor.Dtype{G.Float32, G.Float64} {
			t.Run(fmt.Sprintf("%T/%v", newSolver(), dt), func(t *testing.T) {
				for set := range 1 << len(options) {
					chosen := []G.SolverOpt{G.WithLearnRate(0.07)}
					for i, option := range options {
						if set>>i&1 == 1 {
							chosen = append(chosen, option)
						}
					}
					if !bytes.Equal(solveOnGPU(t, &store, true, dt, newSolver(chosen...)), solveOnGPU(t, &store, false, dt, newSolver(chosen...))) {
						t.Errorf("options %04b: the weights or moments differ from the CPU's", set)
					}
				}
			})
		}
	}
}
