package bundle

import (
	"path/filepath"
	"reflect"
	"testing"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// scaled answers with its input times w.
func scaled(w ...float32) Version {
	v := doubled()
	t := onnx.Tensor{Name: "w", Type: onnx.Float32, Shape: []int{len(w)}, Data: numeric.Encode(w...)}
	v.Model.Tensors = []onnx.Tensor{t}
	v.Model.Nodes = []onnx.Node{{Op: "Mul", Name: "mul", In: []string{"x", "w"}, Out: []string{"y"}}}
	return v
}

func TestCompare(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	first := scaled(3, 4)
	second := scaled(3, 6)
	second.Metrics = map[string]float64{"accuracy": 0.75, "loss": 0.1}
	second.Provenance = map[string]string{"job": "7f3a", "steps": "9"}
	for _, v := range []Version{first, second, scaled(1, 2, 3), doubled()} {
		if _, err := Write(dir, v); err != nil {
			t.Fatal(err)
		}
	}
	d, err := Compare(dir, 1, dir, 2)
	if err != nil {
		t.Fatal(err)
	}
	if want := []Change{{Name: "w", Norm: 5, Distance: 2, Most: 2}}; d.Graph || !reflect.DeepEqual(d.Weights, want) {
		t.Errorf("weights %+v, want %+v; graph %v", d.Weights, want, d.Graph)
	}
	half, more, loss := 0.5, 0.75, 0.1
	if want := []Measure{{"accuracy", &half, &more}, {"loss", nil, &loss}}; !reflect.DeepEqual(d.Metrics, want) {
		t.Errorf("metrics %+v", d.Metrics)
	}
	if want := []Fact{{"steps", "", "9"}}; !reflect.DeepEqual(d.Provenance, want) {
		t.Errorf("provenance %+v, want %+v", d.Provenance, want)
	}
	for to, want := range map[int][]Change{1: nil, 3: {{Name: "w", Why: "shape [3], was [2]"}}, 4: {{Name: "w", Why: "gone"}}} {
		d, err := Compare(dir, 1, dir, to)
		if err != nil || !reflect.DeepEqual(d.Weights, want) || d.Graph != (to == 4) {
			t.Errorf("to %d: %+v, graph %v, %v, want %+v", to, d.Weights, d.Graph, err, want)
		}
	}
	if d.To.Parameters != 2 || d.To.Inputs[0].String() != "x float32[rows,2]" || d.To.Bytes == 0 {
		t.Errorf("described as %+v", d.To)
	}
}
