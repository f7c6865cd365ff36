package op_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// drop runs d on ones, rows × 100.
func drop(d op.Dropout, draw op.Draw, rows int) []float32 {
	ones := optest.Uniform(1, 1, 1, rows, 100)
	out := make([]float32, len(ones.Data))
	d.Run(&op.Call{In: []op.View{ones}, Out: op.View{Shape: ones.Shape, Data: out}, Draw: draw})
	return out
}

func TestDropout(t *testing.T) {
	optest.Check(t, op.Dropout{P: 0.4, Layer: "a"}, optest.Normal(1, 4, 30))
	optest.Check(t, op.Dropout{Layer: "a"}, optest.Normal(1, 4, 30))
}

// TestDropoutBelongsToTheSample has two ranks with other rows drop what one rank would.
func TestDropoutBelongsToTheSample(t *testing.T) {
	d := op.Dropout{P: 0.5, Layer: "block1.dropout"}
	draw := op.Draw{Train: true, Seed: 3, Epoch: 2, Samples: []int{10, 11, 12, 13}}
	whole := drop(d, draw, 4)
	draw.Samples = []int{13, 10}
	parts := drop(d, draw, 3)
	if !slices.Equal(parts[:100], whole[300:]) || !slices.Equal(parts[100:200], whole[:100]) {
		t.Error("a sample loses something else in another row")
	}
	if slices.ContainsFunc(parts[200:], func(v float32) bool { return v != 0 }) {
		t.Error("padding is not 0")
	}
	if !slices.Equal(drop(d, op.Draw{}, 1), drop(op.Dropout{}, draw, 1)) {
		t.Error("something is dropped in evaluation")
	}
}

func TestDropoutDiffers(t *testing.T) {
	d := op.Dropout{P: 0.5, Layer: "a"}
	draw := op.Draw{Train: true, Seed: 1, Epoch: 1, Samples: []int{1}}
	first := drop(d, draw, 1)
	seed, epoch, sample := draw, draw, draw
	seed.Seed, epoch.Epoch, sample.Samples = 2, 2, []int{2}
	for what, other := range map[string][]float32{
		"seed": drop(d, seed, 1), "epoch": drop(d, epoch, 1), "sample": drop(d, sample, 1),
		"layer": drop(op.Dropout{P: 0.5, Layer: "b"}, draw, 1),
	} {
		same := 0
		for i, v := range other {
			if v == first[i] {
				same++
			}
		}
		if same < 20 || same > 80 {
			t.Errorf("with another %s, %d of 100 numbers have the same fate, want about 50", what, same)
		}
	}
}

func TestDropoutRefuses(t *testing.T) {
	for _, p := range []float32{-0.1, 1} {
		if _, err := (op.Dropout{P: p, Layer: "a"}).Shape([]op.Shape{{2, 3}}); err == nil || !strings.Contains(err.Error(), "less than 1") {
			t.Errorf("p = %g: %v", p, err)
		}
	}
	if _, err := (op.Dropout{P: 0.5}).Shape([]op.Shape{{2, 3}}); err == nil || !strings.Contains(err.Error(), "has no layer name") {
		t.Errorf("without a name: %v", err)
	}
	defer func() {
		if said, _ := recover().(string); !strings.Contains(said, "dropout of a") {
			t.Errorf("without samples it panicked with %q", said)
		}
	}()
	drop(op.Dropout{P: 0.5, Layer: "a"}, op.Draw{Train: true}, 1)
}
