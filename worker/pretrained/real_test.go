package pretrained_test

import (
	"flag"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var realLogits = flag.String("logits", "testdata/real.safetensors", "what `scripts/fixtures/families.py real` has written")

// TestRealLogits compares the hub's models with what transformers and timm compute of them.
func TestRealLogits(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs the hub: set GORUN_TEST_HUB=1")
	}
	stored, _, err := checkpoint.ReadModel(*realLogits)
	if err != nil {
		t.Fatal(err)
	}
	written := make(map[string][]float32)
	for _, x := range stored {
		written[x.Name] = kernels.As[float32](x.Data)
	}
	for _, x := range stored {
		name, ok := strings.CutSuffix(x.Name, ":logits")
		if !ok {
			continue
		}
		t.Run(name, func(t *testing.T) {
			got, want, every := logitsOfReal(t, name, written[name+":input"]), written[x.Name], int(written[name+":every"][0])
			if n := (len(got) + every - 1) / every; n != len(want) {
				t.Fatalf("%d logits to compare, want %d", n, len(want))
			}
			var distance, largest float64
			for i, w := range want {
				distance, largest = max(distance, approx.Diff(got[i*every], w)), max(largest, math.Abs(float64(w)))
			}
			t.Logf("%d logits of up to %.3g are within %.2g", len(want), largest, distance)
			// GPT-2's logits reach 200, and torch's are up to 1.3e-4 from what it computes in float64. The two
			// GPT-2s miss the bound of the others, and get torch's own error on top of it.
			bound := 1e-4
			if own, ok := written[name+":rounding"]; ok {
				bound += float64(own[0])
			}
			if !(distance <= bound) {
				t.Errorf("want %.2g at most", bound)
			}
		})
	}
}

// logitsOfReal computes one row: tokens, or without any the image that the script has made.
func logitsOfReal(t *testing.T, name string, tokens []float32) []float32 {
	file, err := pretrained.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	file.Length = len(tokens)
	m, err := model.Of(file.Net())
	if err == nil {
		err = m.Compile(1)
	}
	if err != nil {
		t.Fatal(err)
	}
	input := kernels.As[float32](m.Inputs()[0].Data)
	for i := range input {
		input[i] = float32(i*7%251)/128 - 1
	}
	copy(input, tokens)
	out, err := m.Forward()
	if err != nil {
		t.Fatal(err)
	}
	return kernels.As[float32](out.Data)
}
