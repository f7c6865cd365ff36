package op_test

import (
	"encoding/json"
	"math"
	"os"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// goldenOps are the operators that scripts/fixtures/golden has cases of, by its files.
var goldenOps = map[string]map[string]op.Op{"sequences": sequenceOps, "losses": {
	"linear":                        op.Linear{},
	"linear bias":                   op.Linear{Bias: true},
	"linear relu":                   op.Linear{ReLU: true},
	"linear bias relu":              op.Linear{Bias: true, ReLU: true},
	"cross-entropy":                 op.CrossEntropy{},
	"cross-entropy of places":       op.CrossEntropy{},
	"cross-entropy index":           op.CrossEntropyIndex{},
	"cross-entropy index of places": op.CrossEntropyIndex{},
	"squared error":                 op.SquaredError{},
}}

var sequenceOps = map[string]op.Op{
	"tanh":             op.Tanh{},
	"sigmoid":          op.Sigmoid{},
	"silu":             op.SiLU{},
	"gelu":             op.GELU{},
	"gelu tanh":        op.GELU{Tanh: true},
	"softmax":          op.Softmax{},
	"layer norm":       op.LayerNorm{},
	"layer norm eps":   op.LayerNorm{Eps: 0.1},
	"RMS norm":         op.RMSNorm{},
	"embedding":        op.Embedding{},
	"add":              op.Add{},
	"attention":        op.Attention{Heads: 2},
	"attention causal": op.Attention{Heads: 3, Causal: true},
}

// torchCase is what torch has computed, and the gradients as differences in double precision.
type torchCase struct {
	Name          string
	Operands      []op.View
	Result, Given op.View
	Gradients     []*op.View
}

func TestAgainstTorch(t *testing.T) {
	for file, ops := range goldenOps {
		text, err := os.ReadFile("testdata/" + file + ".json")
		if err != nil {
			t.Fatal(err)
		}
		var cases []torchCase
		if err := json.Unmarshal(text, &cases); err != nil {
			t.Fatal(err)
		}
		if len(cases) != len(ops) {
			t.Errorf("%s: %d cases, want %d", file, len(cases), len(ops))
		}
		for _, c := range cases {
			t.Run(c.Name, func(t *testing.T) {
				result, gradients := optest.Gradients(t, ops[c.Name], c.Given, c.Operands...)
				matches(t, "the result", result, c.Result)
				for i, want := range c.Gradients {
					if want != nil {
						matches(t, "a gradient", gradients[i], *want)
					}
				}
			})
		}
	}
}

func matches(t *testing.T, what string, got, want op.View) {
	t.Helper()
	if !got.Shape.Equal(want.Shape) {
		t.Fatalf("%s has shape %v, torch's %v", what, got.Shape, want.Shape)
	}
	for i, w := range want.Data {
		if !approx.Equal(got.Data[i], w, 2e-6*(1+math.Abs(float64(w)))) {
			t.Fatalf("%s has %g at %d, torch %g", what, got.Data[i], i, w)
		}
	}
}
