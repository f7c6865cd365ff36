package engine

import (
	"errors"
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

var learned = flag.String("learned", "testdata/learned.tar.zst", "what scripts/fixtures/learned.py has written")

// TestLearnedModels runs models that scikit-learn, XGBoost and LightGBM have trained, and compares with ONNX
// Runtime.
func TestLearnedModels(t *testing.T) {
	tests := nodeTests(t, *learned)
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) {
			if verdict, why := tests[name].run(); verdict != "right" {
				t.Errorf("%s: %s", verdict, why)
			}
		})
	}
}

// An encoder may refuse categories that it hasn't seen. What fills up a batch of three rows has none.
func TestUnknownCategoriesAreBadRequests(t *testing.T) {
	m := model("ai.onnx.ml.OneHotEncoder", nil, "x")
	m.Inputs[0].Type = onnx.Int64
	m.Nodes[0].Attributes = []onnx.Attribute{{Name: "cats_int64s", Value: []int64{5, 7}}, {Name: "zeros", Value: int64(0)}}
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	ask := func(values ...int64) ([]serving.Tensor, error) {
		return e.Run([]serving.Tensor{{Name: "x", Type: serving.INT64, Shape: []int{len(values) / 2, 2}, Data: whole64(values...)}})
	}
	if out, err := ask(5, 7, 7, 5, 5, 5); err != nil || !slices.Equal(out[0].Shape, []int{3, 2, 2}) {
		t.Errorf("three rows: %v: %v", out, err)
	}
	if _, err := ask(5, 7, 7, 6, 5, 5); !errors.As(err, new(*serving.BadRequest)) {
		t.Errorf("category 6 of 5 and 7: %v", err)
	}
}
