package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/data"
)

// Stored checkpoints are resumed by the names and shapes of their parameters.
func TestParametersKeepTheirNamesAndShapes(t *testing.T) {
	for kind, want := range map[string]string{
		"mlp": "fc1.weight[784 128] fc1.bias[128] fc2.weight[128 10] fc2.bias[10]",
		"cnn": "conv1.weight[16 1 5 5] conv1.bias[16] conv2.weight[32 16 5 5] conv2.bias[32] " +
			"fc1.weight[512 128] fc1.bias[128] fc2.weight[128 10] fc2.bias[10]",
	} {
		model, err := network(kind, data.Image{Channels: 1, Height: 28, Width: 28})
		if err != nil {
			t.Fatal(err)
		}
		var params []string
		for _, p := range model.Params() {
			params = append(params, fmt.Sprintf("%s%d", p.Name, []int(p.Shape)))
		}
		if got := strings.Join(params, " "); got != want {
			t.Errorf("%s has the parameters\n%s\nwant\n%s", kind, got, want)
		}
		if _, ok := model.Layers(); ok {
			t.Errorf("%s is made of layers, want a gorgonia graph", kind)
		}
	}
}
