package optimizer

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// optimizers are those of scripts/fixtures/golden/optimizers.py, with their rates.
var optimizers = map[string]struct {
	rate float64
	make func() worker.Fused
}{
	"sgd":        {0.1, func() worker.Fused { return &SGD{} }},
	"sgd decay":  {0.1, func() worker.Fused { return &SGD{WeightDecay: 0.05} }},
	"momentum":   {0.1, func() worker.Fused { return &SGD{Momentum: 0.9, WeightDecay: 0.05} }},
	"dampening":  {0.1, func() worker.Fused { return &SGD{Momentum: 0.9, Dampening: 0.3} }},
	"nesterov":   {0.1, func() worker.Fused { return &SGD{Momentum: 0.8, WeightDecay: 0.05, Nesterov: true} }},
	"adam":       {0.01, func() worker.Fused { return &Adam{} }},
	"adam decay": {0.01, func() worker.Fused { return &Adam{Beta1: 0.8, Beta2: 0.95, Epsilon: 1e-3, WeightDecay: 0.1} }},
	"adamw":      {0.01, func() worker.Fused { return &AdamW{} }},
	"adamw excluded": {0.01, func() worker.Fused {
		return &AdamW{Beta1: 0.8, Beta2: 0.95, Epsilon: 1e-3, WeightDecay: 0.3, Exclude: Vectors}
	}},
	"rmsprop":       {0.01, func() worker.Fused { return &RMSProp{} }},
	"rmsprop decay": {0.01, func() worker.Fused { return &RMSProp{Alpha: 0.9, Epsilon: 1e-3, WeightDecay: 0.1} }},
	"adagrad":       {0.05, func() worker.Fused { return &AdaGrad{} }},
	"adagrad decay": {0.05, func() worker.Fused { return &AdaGrad{RateDecay: 0.1, WeightDecay: 0.1, Initial: 0.5, Epsilon: 1e-4} }},
	"lamb":          {0.02, func() worker.Fused { return &LAMB{WeightDecay: 0.1} }},
	"lamb excluded": {0.02, func() worker.Fused { return &LAMB{Beta1: 0.8, Beta2: 0.95, WeightDecay: 0.1, Exclude: Vectors} }},
	"lars":          {1, func() worker.Fused { return &LARS{Trust: 0.02, WeightDecay: 0.05} }},
	"lars excluded": {0.1, func() worker.Fused { return &LARS{WeightDecay: 0.05, Exclude: Vectors} }},
	"muon":          {0.02, func() worker.Fused { return &Muon{Hidden: always} }},
	"muon original": {0.02, func() worker.Fused {
		return &Muon{Hidden: always, AdjustRate: Original, Exclude: Vectors, AdamW: AdamW{Beta1: 0.8, Beta2: 0.95}, AdamWRate: 0.25}
	}},
	"muon settings": {0.02, func() worker.Fused {
		return &Muon{
			Hidden: always, Momentum: 0.8, NoNesterov: true, WeightDecay: 0.3,
			Steps: 7, Coefficients: [3]float64{2, -1.5, 0.5}, Epsilon: 0.8, AdjustRate: SpectralUnclamped,
		}
	}},
}

// muonAsShipped is the script's one other trajectory: that of "muon", with iterations in bfloat16.
const muonAsShipped = "bfloat16 muon"

// numbers is the script's generator.
type numbers uint64

func (x *numbers) next() float32 {
	*x = (*x*1103515245 + 12345) % (1 << 31)
	return float32(*x>>8)/(1<<22) - 1
}

func (x *numbers) tensors() []worker.Tensor {
	var all []worker.Tensor
	for _, p := range []worker.Tensor{{Name: "w", Shape: []int{5, 4}}, {Name: "b", Shape: []int{7}}, {Name: "s", Shape: []int{1}}} {
		n := 1
		for _, d := range p.Shape {
			n *= d
		}
		data := make([]float32, n)
		for i := range data {
			data[i] = x.next()
		}
		p.Data = kernels.Of(data)
		all = append(all, p)
	}
	return all
}

// readGolden returns the parameters of each trajectory, by step.
func readGolden(t *testing.T) map[string]map[int][]float64 {
	data, err := os.ReadFile("testdata/torch.json")
	if err != nil {
		t.Fatal(err)
	}
	var golden map[string]map[int][]float64
	if err := json.Unmarshal(data, &golden); err != nil {
		t.Fatal(err)
	}
	return golden
}

func TestTrajectoriesAreTorchs(t *testing.T) {
	golden := readGolden(t)
	delete(golden, muonAsShipped)
	if len(golden) != len(optimizers) {
		t.Errorf("torch.json has %d trajectories, want %d", len(golden), len(optimizers))
	}
	for name, o := range optimizers {
		t.Run(name, func(t *testing.T) {
			x := numbers(1)
			params, optimizer := x.tensors(), o.make()
			if _, err := optimizer.Init(params); err != nil {
				t.Fatal(err)
			}
			compared := 0
			for step := 1; step <= 20; step++ {
				grads := x.tensors()
				// A factor that the gradients were divided by before: exact, so it must not show.
				for _, g := range grads {
					kernels.Scale32(floats(g), 8)
				}
				if err := optimizer.StepScaled(o.rate, 1.0/8, params, grads); err != nil {
					t.Fatal(err)
				}
				want := golden[name][step]
				if want == nil {
					continue
				}
				for _, p := range params {
					for i, got := range floats(p) {
						if !approx.Close(float64(got), want[0], 2e-6) {
							t.Fatalf("after step %d %s[%d] = %v, torch has %v", step, p.Name, i, got, want[0])
						}
						want = want[1:]
						compared++
					}
				}
			}
			if compared != 4*28 {
				t.Errorf("%d numbers were compared, want %d", compared, 4*28)
			}
		})
	}
}
