//go:build gpu

package graph

import (
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
)

// openGPU is a GPU, or what does as if.
func openGPU(t testing.TB) *device.GPU {
	t.Helper()
	library, _ := cudatest.Library(t, os.Getenv)
	gpu, err := device.Open(library, func(int) (int, error) { return 0, nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := gpu.Close(); err != nil {
			t.Error(err)
		}
	})
	return gpu
}

// A step on a GPU is the processor's, also where it is replayed, and so is a prediction.
func TestLayersOnGPU(t *testing.T) {
	const rows = 3
	cases := maps.Clone(layered)
	dropping, synchronised := cases["transformer"], cases["batch norm"]
	dropping.net.Layer = nn.GPT{Vocabulary: 3, Width: 8, Heads: 2, Blocks: 1, Dropout: 0.3}
	synchronised.net.SyncBatchNorm = true
	table := cases["encoder"]
	table.net, table.classes = bag(true), vocabulary
	cases["dropout"], cases["synchronised"], cases["sparse table"] = dropping, synchronised, table
	recurrent := cases["transformer"]
	recurrent.net.Layer = nn.Sequential{
		nn.Embedding{Vocabulary: 3, Width: 4}, nn.LSTM{Hidden: 3, Bidirectional: true, Masked: true}, nn.GRU{Hidden: 3}, nn.Linear{Out: 3},
	}
	cases["recurrent"] = recurrent
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			gpu := openGPU(t)
			models := map[program.Device]*Model{program.CPU{}: nil, gpu: nil}
			for on := range models {
				m, err := Of(c.net)
				if err == nil {
					err = m.ComputeOn(on)
				}
				if err == nil {
					err = m.Compile(rows)
				}
				if err != nil {
					t.Fatal(err)
				}
				models[on] = m
				if m.Device() != on {
					t.Fatal(m.Notice())
				}
			}
			random := rand.New(rand.NewPCG(1, 2))
			for run := range 4 {
				var losses []float64
				var all [][][]float32
				for i, in := range models[gpu].Inputs() {
					data := kernels.As[float32](in.Data)
					for j := range data {
						switch data[j] = float32(random.NormFloat64()); {
						case i == 0 && c.classes > 0:
							data[j] = float32(random.IntN(c.classes))
						case i == 1 && c.net.Loss == nn.Loss(nn.CrossEntropy{}):
							data[j] = float32(random.IntN(3))
						}
					}
					copy(models[program.CPU{}].Inputs()[i].Data.Bytes, in.Data.Bytes)
				}
				for _, on := range []program.Device{program.CPU{}, gpu} {
					m := models[on]
					m.Mask()[rows-1] = float32(run % 2)
					m.Draw(7, run, []int{5, 9, 2}[:rows-1+run%2])
					m.SumBy(func(x []float32) error { // as if there was another rank with the same rows
						for i := range x {
							x[i] *= 2
						}
						return nil
					})
					grads := make([][]float32, len(m.Params()))
					loss, err := m.Backward(func(param int, g []float32) { grads[param] = slices.Clone(g) })
					if err != nil {
						t.Fatal(err)
					}
					out, err := m.Forward()
					if err != nil {
						t.Fatal(err)
					}
					losses, all = append(losses, loss), append(all, append(grads, slices.Clone(kernels.As[float32](out.Data)), slices.Clone(m.Observed())))
				}
				if !approx.Close(losses[0], losses[1], 1e-5) {
					t.Errorf("run %d: the loss is %g, want %g", run, losses[1], losses[0])
				}
				for i, want := range all[0] {
					if d := approx.MaxRelDiff(all[1][i], want, 1); d > 2e-5 {
						what := "output or moments"
						if i < len(models[gpu].Params()) {
							what = "gradient of " + models[gpu].Params()[i].Name
						}
						t.Errorf("run %d: the %s differs by %g", run, what, d)
					}
				}
			}
			if err := models[gpu].ComputeOn(program.CPU{}); err != nil {
				t.Error(err)
			}
		})
	}
}

// A GPU rounds what products multiply to as many bits as it was told. NVIDIA's own library may leave
// more of them.
func TestRoundingOnGPU(t *testing.T) {
	gpu, exact := openGPU(t), roundedGradients(t, program.CPU{})
	_, fake := cudatest.Library(t, os.Getenv)
	for _, c := range []struct {
		to          cuda.Rounding
		least, most float64
	}{{cuda.Exact, 0, 1e-5}, {cuda.TF32, 1e-5, 2e-3}, {cuda.BFloat16, 2e-3, 0.02}} {
		gpu.Round(c.to)
		for i, got := range roundedGradients(t, gpu) {
			if off := apart(got, exact[i]); off < c.least && fake || !(off <= c.most) {
				t.Errorf("with rounding %d gradient %d differs by %.6f of its size, want %g to %g", c.to, i, off, c.least, c.most)
			}
		}
	}
}

func TestMachineOnGPU(t *testing.T) { checkTapePrograms(t, openGPU(t)) }
