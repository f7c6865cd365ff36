package testset_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/internal/testset"
	"github.com/gorun-ml/gorun/serving/onnx"
)

func TestRowsMayHaveLabelsAndMissingValues(t *testing.T) {
	t.Chdir(t.TempDir())
	imputing := onnxtest.Elementwise("Neg", 2)
	imputing.Tensors = []onnx.Tensor{{Name: "fill", Type: onnx.Float32, Shape: []int{1}, Data: encode([]float32{7})}}
	imputing.Nodes = []onnx.Node{node("IsNaN", "x", "gap"), node("Where", "gap fill x", "y")}
	for name, text := range map[string]string{"t.csv": "a,label,b\n1,0,2\n,1,4\n", "t.jsonl": "{\"label\":0,\"v\":[1,2]}\n{\"label\":1,\"v\":[null,4]}\n"} {
		write(t, name, text)
		s := testset.Set{Test: name, LabelColumn: "label", Prepared: &bundle.Preprocessing{}}
		if p, err := s.Predict(t.Context(), must(engine.Load(imputing))); err != nil || len(p.Classes) != 2 || string(p.FirstBatch[0].Data[:8]) != string(encode([]float32{1, 2})) {
			t.Errorf("%s: %v, %v", name, p, err)
		}
		_, err := s.Predict(t.Context(), must(engine.Load(onnxtest.Elementwise("Neg", 2))))
		if !strings.Contains(fmt.Sprint(err), "row 2 has a missing value, for which the model returns NaN") {
			t.Errorf("%s without imputation: %v", name, err)
		}
	}
}
