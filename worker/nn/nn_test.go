package nn_test

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/nn"
)

func TestSequentialNamesItsLayers(t *testing.T) {
	net := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Sequential{
		nn.Linear{Out: 3},
		nn.ReLU{},
		nn.Name("middle", nn.Sequential{nn.Linear{Out: 5, NoBias: true}, nn.Name("last", nn.Linear{Out: 2})}),
		nn.Linear{Out: 1},
	}}
	_, _, e := compute(t, net, 2, make([]float32, 8), make([]float32, 2))
	want := []string{
		"0.weight[4 3]", "0.bias[3]", "middle.0.weight[3 5]", "middle.last.weight[5 2]", "middle.last.bias[2]", "3.weight[2 1]", "3.bias[1]",
	}
	if !slices.Equal(e.names, want) {
		t.Errorf("parameters %v, want %v", e.names, want)
	}
}

// A ReLU after a layer that can do it itself is no operator of its own, and gives the same.
func TestReLUIsFused(t *testing.T) {
	input := []float32{1, -2, 3, -4, 5, -6, 7, -8}
	net := func(layers ...nn.Layer) nn.Net {
		return nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Sequential(layers), Seed: 3}
	}
	fused, _, e := compute(t, net(nn.Name("a", nn.Linear{Out: 3}), nn.ReLU{}), 2, input, make([]float32, 6))
	apart, _, f := compute(t, net(nn.Name("a", nn.Linear{Out: 3}), nn.Sequential{nn.ReLU{}}), 2, input, make([]float32, 6))
	if !slices.Equal(fused, apart) {
		t.Errorf("fused %v, apart %v", fused, apart)
	}
	if slices.Contains(e.ops, "op.ReLU{}") || !slices.Contains(f.ops, "op.ReLU{}") {
		t.Errorf("operators %v where fused, %v where apart", e.ops, f.ops)
	}
	if slices.Min(fused) != 0 || slices.Max(fused) == 0 {
		t.Errorf("%v: want numbers that are 0 and some that are not", fused)
	}
}

func TestInitialValuesHangFromSeedAndName(t *testing.T) {
	values := func(seed uint64, name string) []float32 {
		net := nn.Net{Input: nn.Shape{100}, Loss: nn.SquaredError{}, Seed: seed, Layer: nn.Name(name, nn.Linear{Out: 50})}
		_, _, e := compute(t, net, 1, make([]float32, 100), make([]float32, 50))
		return e.params[name+".weight"].Data
	}
	one := values(1, "a")
	if !slices.Equal(one, values(1, "a")) {
		t.Error("the same seed and name give other values")
	}
	if slices.Equal(one, values(2, "a")) || slices.Equal(one, values(1, "b")) {
		t.Error("another seed or name gives the same values")
	}
	var squares float64
	for _, v := range one {
		squares += float64(v) * float64(v)
	}
	if got, want := math.Sqrt(squares/float64(len(one))), math.Sqrt(2.0/100); !approx.Equal(got/want, 1, 0.05) {
		t.Errorf("deviation %g, want %g", got, want)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		net  nn.Net
		want string
	}{
		"no layer":  {nn.Net{Input: nn.Shape{1}, Loss: nn.SquaredError{}}, "the network has no Layer"},
		"no loss":   {nn.Net{Input: nn.Shape{1}, Layer: nn.ReLU{}}, "the network has no Loss"},
		"no input":  {nn.Net{Input: nn.Shape{0}, Layer: nn.ReLU{}, Loss: nn.SquaredError{}}, "Input is [0]"},
		"nil layer": {nn.Net{Input: nn.Shape{1}, Layer: nn.Sequential{nn.ReLU{}, nil}, Loss: nn.SquaredError{}}, "layer 1: is nil"},
		"twice": {
			nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Sequential{nn.Name("a", nn.Linear{Out: 2}), nn.Name("a", nn.Linear{Out: 2})}},
			"layer a: duplicate name a.weight: give one of the layers a different Name",
		},
		"dropouts in both branches": {
			nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Sequential{nn.Residual{Body: nn.Dropout{P: 0.1}, Shortcut: nn.Dropout{P: 0.1}}}},
			"layer 0: duplicate name 0.dropout",
		},
		"no units": {
			nn.Net{Input: nn.Shape{2}, Loss: nn.SquaredError{}, Layer: nn.Sequential{nn.Linear{}}},
			"layer 0: parameter weight would have shape [2 0]",
		},
		"no rows": {
			nn.Net{Input: nn.Shape{}, Loss: nn.SquaredError{}, Layer: nn.Sequential{nn.Name("first", nn.Linear{Out: 1})}},
			"layer first: Linear expects batch × … × in, got [1]",
		},
	} {
		var said strings.Builder
		err := nn.Summary(&said, c.net)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
