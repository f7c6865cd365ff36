package model

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// normed is a small network with random tensors, the same each time.
func normed(t *testing.T, frozen ...string) *Model {
	m, err := Of(nn.Net{Input: nn.Shape{1, 1, 1}, Loss: nn.SquaredError{}, Layer: nn.Sequential{
		nn.Name("conv", nn.Conv2D{Out: 2, Kernel: 1}), nn.Name("norm", nn.BatchNorm2D{}), nn.ReLU{}, nn.Flatten{}, nn.Name("head", nn.Linear{Out: 3}),
	}})
	must(t, err)
	r := rand.New(rand.NewPCG(1, 2))
	for _, tensor := range m.tensors() {
		for i := range tensor.Data.Len() {
			kernels.As[float32](tensor.Data)[i] = 0.5 + r.Float32()
		}
	}
	must(t, m.Freeze(frozen...))
	return m
}

// A frozen batch norm trains as it evaluates: its gradients are the slopes of an unfrozen model's Score.
func TestFrozenStatistics(t *testing.T) {
	frozen, plain := normed(t, "*.running_*", "head"), normed(t)
	for _, m := range []*Model{frozen, plain} {
		must(t, m.Compile(2))
		copy(kernels.As[float32](m.Inputs()[0].Data), []float32{0.3, -9})
	}
	score := func() float64 {
		_, losses, err := plain.Score()
		must(t, err)
		return float64(losses[0] + losses[1])
	}
	loss, err := frozen.Backward(func(param int, grad []float32) {
		const h = 1.0 / 64
		x := &kernels.As[float32](plain.params[param].Data)[1]
		*x += h
		above := score()
		*x -= 2 * h
		want := (above - score()) / (2 * h)
		*x += h
		if !approx.Equal(float64(grad[1])/want, 1, 1e-2) {
			t.Errorf("gradient of %s: %v, want %v", frozen.params[param].Name, grad[1], want)
		}
	})
	must(t, err)
	if !approx.Equal(loss/score(), 1, 1e-5) || len(frozen.Params()) != 4 || len(frozen.Observed()) != 0 {
		t.Errorf("loss %v of %d parameters, %d numbers observed: want %v, 4, 0", loss, len(frozen.Params()), len(frozen.Observed()), score())
	}
}

func TestWhatCantBeFrozen(t *testing.T) {
	for pattern, want := range map[string]string{"con": "layers are conv, norm, head", "[": "matches nothing", "*": "nothing to train"} {
		if err := normed(t).Freeze(pattern); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", pattern, err, want)
		}
	}
}

func TestLoad(t *testing.T) {
	path, m := filepath.Join(t.TempDir(), "w.safetensors"), normed(t, "conv")
	must(t, checkpoint.WriteModel(path, []checkpoint.Tensor{
		{Name: "fc.weight", Shape: []int{3, 2}, Data: kernels.Of([]float64{1, 2, 3, 4, 5, 6})},
		{Name: "fc.gain", Shape: []int{1}, Data: kernels.Of([]float32{1})},
		{Name: "other", Shape: []int{1}, Data: kernels.Of([]float32{1})},
	}, nil))
	const all = "head.weight is [3 2] in the file and [2 3] in the model; the file lacks head.bias; the model lacks head.gain;"
	if err := m.Load(path, Part{From: "fc", Into: "head"}); err == nil || !strings.Contains(err.Error(), all) {
		t.Errorf("%v, want %q", err, all)
	}
	must(t, m.Load(path, Part{From: "fc", Into: "head", Except: []string{"*.bias", "*.gain"}, Transposed: []string{"head"}}))
	if got := kernels.As[float32](m.params[2].Data); !slices.Equal(got, []float32{1, 3, 5, 2, 4, 6}) {
		t.Errorf("%s is %v", m.params[2].Name, got)
	}
}
