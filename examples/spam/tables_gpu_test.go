//go:build gpu

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// A large table is trained on a GPU as it is on a processor.
func TestTablesOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	for name, way := range ways {
		t.Run(name, func(t *testing.T) {
			var numbers [2][]float64
			for i, on := range []string{"cpu", "cuda"} {
				t.Setenv("GORUN_DEVICE", on)
				var err error
				if numbers[i], err = lookUp(t.Context(), way); err != nil {
					t.Fatal(err)
				}
			}
			near(t, numbers[1], numbers[0], name != "bound")
		})
	}
}

// So it is by two ranks, which end with the same bits: where their GPUs add up the other gradients,
// and where the host does.
func TestTablesOfRanksOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	for _, name := range []string{"adam", "momentum", "bare"} {
		t.Run(name, func(t *testing.T) {
			way := lookingUp + "=" + name
			want := runRanks(t, 2, way, "GORUN_DEVICE=cpu")
			got := runRanks(t, 2, way, "GORUN_DEVICE=cuda", "GORUN_CUDA_DRIVER="+library)
			near(t, got[0], want[0], true)
			if !slices.Equal(got[1], got[0]) {
				t.Error("the ranks differ")
			}
		})
	}
}

// Gradients that are sent in fewer bits are rounded on GPUs, to the same bits as by the host.
func TestWireOfRanksOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	for _, wire := range []string{"float16", "bfloat16", "block8"} {
		t.Run(wire, func(t *testing.T) {
			run := func(by string) [][]float64 {
				return runRanks(t, 2, lookingUp+"="+wire+" by "+by, "GORUN_DEVICE=cuda", "GORUN_CUDA_DRIVER="+library)
			}
			want := run("host")
			for rank, got := range run("GPU") {
				if !slices.Equal(got, want[0]) {
					t.Errorf("rank %d ends with %v, want %v", rank, got, want[0])
				}
			}
		})
	}
}

// One that is not finite is found, although the host doesn't see it as it was.
func TestInfiniteGradientsOfRanksOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	said, errs := startRanks(t, 2, lookingUp+"=infinite", "GORUN_DEVICE=cuda", "GORUN_CUDA_DRIVER="+library)
	for rank, text := range said {
		if errs[rank] == nil || !strings.Contains(errs[rank].Error(), "the gradient of 0.weight") {
			t.Errorf("rank %d ends with %v and says %q, want an error about the gradient of 0.weight", rank, errs[rank], text)
		}
	}
}

// A gradient of rows that is not finite is found, as the host has it where it has no other.
func TestInfiniteRowsOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	zeros := table(3)
	zeros.Init = nn.Zeros
	w := ways["sgd"]
	w.layer = nn.Sequential{zeros, steep, nn.Flatten{}, nn.Linear{Out: 3}}
	for _, on := range []string{"cpu", "cuda"} {
		t.Setenv("GORUN_DEVICE", on)
		_, err := lookUp(t.Context(), w)
		if odd := (*worker.NonFiniteError)(nil); !errors.As(err, &odd) || odd.What != "the gradient of 0.weight" {
			t.Errorf("on %s: %v, want an error about the table's gradient", on, err)
		}
	}
}

// near fails unless lookUp has returned what it did on a processor.
func near(t *testing.T, got, want []float64, onGPU bool) {
	t.Helper()
	if len(got) != len(want) || len(got) < 2 {
		t.Fatalf("%d numbers, want %d", len(got), len(want))
	}
	if want[0] != 0 || got[0] == 1 != onGPU {
		t.Errorf("trained on a GPU: %v, want %v", got[0] == 1, onGPU)
	}
	for i, w := range want[1:] {
		if x := got[1+i]; !approx.Close(x, w, 2e-4) {
			t.Fatalf("number %d of %d is %g, want %g", i, len(want), x, w)
		}
	}
}

// lookingUp names the variable with the way in which ranks run lookUp.
const lookingUp = "SPAM_TEST_LOOKING_UP"

// way is how to train.
type way struct {
	layer     nn.Layer
	optimizer func() worker.Optimizer
	parts     int
	wire      kernels.Type
	copied    bool // gradients are, to where they are sent from
}

// copying is a Model that can't leave its gradients where it is told to.
type copying struct {
	*model.Model
	BindGradients struct{} // hides the model's
}

var ways = map[string]way{
	"sgd":      {layer: tables, optimizer: func() worker.Optimizer { return &optimizer.SGD{} }, parts: 1},
	"momentum": {layer: tables, optimizer: momentum, parts: 2},
	"adam":     {layer: tables, optimizer: func() worker.Optimizer { return &optimizer.Adam{} }, parts: 1},
	"adamw":    {layer: tables, optimizer: func() worker.Optimizer { return &optimizer.AdamW{} }, parts: 2},
	"rmsprop":  {layer: tables, optimizer: func() worker.Optimizer { return &optimizer.RMSProp{} }, parts: 1},
	"bare":     {layer: nn.Sequential{table(3), nn.Func(total)}, optimizer: func() worker.Optimizer { return &optimizer.SGD{} }, parts: 1},
	"bound":    {layer: tables, optimizer: func() worker.Optimizer { return struct{ worker.SparseOptimizer }{&optimizer.SGD{}} }, parts: 1}, // it knows nothing of GPUs
}

// sent are ways whose gradients are sent in fewer bits.
var sent = map[string]way{
	"float16 by host":  {layer: tables, optimizer: momentum, wire: kernels.Float16, copied: true},
	"float16 by GPU":   {layer: tables, optimizer: momentum, wire: kernels.Float16},
	"bfloat16 by host": {layer: tables, optimizer: momentum, wire: kernels.BFloat16, copied: true},
	"bfloat16 by GPU":  {layer: tables, optimizer: momentum, wire: kernels.BFloat16},
	"block8 by host":   {layer: tables, optimizer: momentum, wire: kernels.Block8, copied: true},
	"block8 by GPU":    {layer: tables, optimizer: momentum, wire: kernels.Block8},
	"infinite":         {layer: nn.Sequential{nn.Linear{Out: 4, Init: nn.Zeros}, steep, nn.Linear{Out: 3}}, optimizer: momentum, wire: kernels.BFloat16},
}

// steep has an infinite slope at 0.
var steep = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Pointwise{F: "sqrt"}, x) })

func momentum() worker.Optimizer { return &optimizer.SGD{Momentum: 0.9, WeightDecay: 0.01} }

const vocabulary = 60

// table is a large one, for what it is used for here.
func table(width int) nn.Embedding {
	return nn.Embedding{Vocabulary: vocabulary, Width: width, Sparse: true}
}

// tables has two, of which the second needs more room.
var tables = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
	narrow := b.Apply("narrow", nn.Sequential{table(2), nn.Flatten{}, nn.Linear{Out: 3}}, x)
	return b.Op(op.Add{}, narrow, b.Apply("wide", nn.Sequential{table(9), nn.Flatten{}, nn.Linear{Out: 3}}, x))
})

// total is the sum of all rows that a sample takes.
func total(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Sum{Axes: op.DimsOf(1)}, x) }

// lookUp trains a small network that takes rows of large tables, many of them never and some twice
// in a step, and returns its parameters, after a 1 if they were on a GPU, or a 0.
func lookUp(ctx context.Context, w way) (numbers []float64, err error) {
	model, err := model.Of(nn.Net{Input: nn.Shape{6}, Layer: w.layer, Loss: nn.CrossEntropy{}})
	if err != nil {
		return nil, err
	}
	state := &worker.State{Model: model, Optimizer: w.optimizer(), Rate: worker.Constant(0.02), ClipNorm: 0.5, Accumulate: w.parts, BucketBytes: 256, Wire: w.wire}
	if w.copied {
		state.Model = copying{Model: model}
	}
	read := func(sample int, in ...[]float32) error {
		for i := range in[0] {
			in[0][i] = float32((sample*7 + i*i) % (vocabulary / 2))
		}
		in[1][0] = float32(sample % 3)
		return nil
	}
	return numbers, worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 25, Batch: 12, Epochs: 4, Seed: 1}) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		numbers = []float64{0}
		if strings.HasPrefix(s.Device(), "GPU") {
			numbers[0] = 1
		}
		for _, p := range model.Params() {
			for _, x := range kernels.As[float32](p.Data) {
				numbers = append(numbers, float64(x))
			}
		}
		return nil
	})
}

// runRanks starts this program as so many ranks, and returns the numbers that each has printed.
func runRanks(t *testing.T, size int, environment ...string) [][]float64 {
	t.Helper()
	said, errs := startRanks(t, size, environment...)
	numbers := make([][]float64, size)
	for i, text := range said {
		if errs[i] != nil {
			t.Errorf("rank %d: %v", i, errs[i])
		}
		for line := range strings.Lines(text) {
			x, err := strconv.ParseFloat(strings.TrimSpace(line), 64)
			if err != nil {
				t.Fatalf("rank %d says %q, want numbers", i, text)
			}
			numbers[i] = append(numbers[i], x)
		}
	}
	return numbers
}

// startRanks returns each rank's standard output, and its failure together with its standard error.
func startRanks(t *testing.T, size int, environment ...string) (said []string, errs []error) {
	t.Helper()
	free, err := ports.Free("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	ranks, out, messages := make([]*exec.Cmd, size), make([]bytes.Buffer, size), make([]bytes.Buffer, size)
	for i := range ranks {
		ranks[i] = exec.CommandContext(t.Context(), os.Args[0])
		ranks[i].Env = append(os.Environ(), "RANK="+strconv.Itoa(i), "WORLD_SIZE="+strconv.Itoa(size), "MASTER_ADDR=127.0.0.1", "MASTER_PORT="+strconv.Itoa(free[0]))
		ranks[i].Env = append(ranks[i].Env, environment...)
		ranks[i].Stdout, ranks[i].Stderr = &out[i], &messages[i]
		if err := ranks[i].Start(); err != nil {
			t.Fatal(err)
		}
	}
	for i, rank := range ranks {
		err := rank.Wait()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, &messages[i])
		}
		errs = append(errs, err)
		said = append(said, out[i].String())
	}
	return said, errs
}
