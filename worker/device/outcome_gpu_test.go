//go:build gpu

package device_test

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A setup returns a new State on each call.
type setup func(t *testing.T) *worker.State

func (s setup) with(change func(*worker.State)) setup {
	return func(t *testing.T) *worker.State {
		st := s(t)
		change(st)
		return st
	}
}

func newState(t *testing.T, net nn.Net) *worker.State {
	m, err := model.Of(net)
	must(t, err)
	return &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.02)}
}

// readSample generates values from 4 to 11, as tokens or pixels, with classes of 0 and 1. A sequence's targets are
// its tokens, except that the last few are ignored.
func readSample(sample int, inputs ...[]float32) error {
	random := rand.New(rand.NewPCG(uint64(sample), 0))
	for i := range inputs[0] {
		inputs[0][i] = float32(4 + random.IntN(8))
	}
	targets := inputs[1]
	if len(targets) == 1 {
		targets[0] = float32(sample % 2)
		return nil
	}
	copy(targets, inputs[0])
	for i := range sample {
		targets[len(targets)-1-i] = -1
	}
	return nil
}

// selectDevice sets the variables behind --device and --require-gpu.
func selectDevice(t *testing.T, device, required string) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv("GORUN_DEVICE", device)
	t.Setenv("GORUN_REQUIRE_GPU", required)
}

// flatten concatenates tensors in the order of their names.
func flatten(tensors []worker.Tensor) (all []float32) {
	for _, p := range slices.SortedFunc(slices.Values(tensors), func(a, b worker.Tensor) int { return strings.Compare(a.Name, b.Name) }) {
		all = append(all, kernels.As[float32](p.Data)...)
	}
	return all
}

// A result holds a model's values after two steps.
type result struct {
	weights     []float32    // only on rank 0
	outputs     [2][]float32 // by sample
	device      string
	staleOnHost bool // a step left hostState unchanged
}

func (r *result) evaluate(_ context.Context, s *worker.Session) error {
	_, err := s.Evaluate(2, readSample, func(sample int, output []float32) float64 {
		r.outputs[sample] = slices.Clone(output)
		return 0
	})
	return err
}

func trainedWeights(s *worker.Session) []float32 {
	var trained []worker.Tensor
	for _, t := range s.Trained() {
		trained = append(trained, worker.Tensor{Name: t.Name, Data: t.Data})
	}
	return flatten(trained)
}

// optimizerDevice returns where the optimizer ran.
func (r *result) optimizerDevice() string {
	if r.staleOnHost {
		return "GPU"
	}
	return "CPU"
}

func train(ctx context.Context, st *worker.State) (r result, err error) {
	st.ResidentWeights = true // for hostState
	err = worker.Run(ctx, st, func(ctx context.Context, s *worker.Session) error {
		params := st.Model.Params()
		for step := range s.Steps(worker.Sampler{Samples: 4, Batch: 2, Epochs: 1}) {
			before := hostState(st, params)
			if _, err := s.Train(step, readSample); err != nil {
				return err
			}
			r.staleOnHost = r.staleOnHost || slices.Equal(hostState(st, params), before)
		}
		if err := r.evaluate(ctx, s); err != nil || s.Rank() != 0 {
			return err
		}
		r.device, r.weights = s.Device(), trainedWeights(s)
		return s.Err()
	})
	return r, err
}

// An outcome holds the devices that a model uses under --device cuda, and the evidence.
type outcome struct{ passes, update, check string }

// observe trains on the GPU and on the CPU, and fails the test if the results differ.
func observe(t *testing.T, newState setup) outcome {
	selectDevice(t, "cuda", "false")
	got, err := train(t.Context(), newState(t))
	if err != nil && strings.Contains(err.Error(), "cannot be combined with --device cuda") {
		return outcome{"refused", "refused", "`--device cuda` fails"}
	}
	must(t, err)
	if got.device == "cpu" {
		selectDevice(t, "cuda", "true")
		_, trainErr := train(t.Context(), newState(t))
		evaluateErr := worker.Run(t.Context(), newState(t), new(result).evaluate)
		for what, err := range map[string]error{"training": trainErr, "evaluation": evaluateErr} {
			if err == nil || !strings.Contains(err.Error(), "--require-gpu: ") {
				t.Errorf("%s on the CPU returned %v, want an error about --require-gpu", what, err)
			}
		}
		return outcome{"CPU", "CPU", "`--require-gpu` fails"}
	}
	compareWithCPU(t, got, newState)
	return outcome{"GPU", got.optimizerDevice(), "matches the CPU"}
}

func compareWithCPU(t *testing.T, got result, newState setup) {
	selectDevice(t, "cpu", "false")
	want, err := train(t.Context(), newState(t))
	must(t, err)
	if want.staleOnHost {
		t.Error("a step on the CPU changed no weight")
	}
	weights := approx.MaxRelDiff(got.weights, want.weights, 0)
	outputs := approx.MaxRelDiff(slices.Concat(got.outputs[:]...), slices.Concat(want.outputs[:]...), 0)
	if !(weights < 1e-4 && outputs < 1e-4) {
		t.Errorf("the weights differ from the CPU's by %g, and the outputs by %g", weights, outputs)
	}
}
