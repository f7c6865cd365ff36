package bundle

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/onnx"
)

func TestOtherFilesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"PK\x03\x04location/data.pkl": "a zip archive",
		"PK\x03\x04model/data.pkl":    "a zip archive, as PyTorch and Keras save models: convert it to ONNX with torch.onnx.export or tf2onnx",
		"\x80\x04\x95\x00":            "a Python pickle: convert it to ONNX with skl2onnx or torch.onnx.export",
		`{"learner":{}}`:              "JSON, as XGBoost saves models: convert it to ONNX with onnxmltools",
		"tree\nversion=v4\n":          "a LightGBM model: convert it to ONNX with onnxmltools",
		"ordinary text, which isn't":  "not an ONNX model",
	} {
		path := filepath.Join(t.TempDir(), "model.onnx")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Foreign(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestClassesOfOtherPrograms(t *testing.T) {
	trees := onnx.Node{Op: "ai.onnx.ml.TreeEnsembleClassifier", Attributes: []onnx.Attribute{{Name: "post_transform", Value: "NONE"}, {Name: "classlabels_int64s", Value: []int64{0, 1}}}}
	names := onnx.Node{Op: "ai.onnx.ml.ZipMap", Attributes: []onnx.Attribute{{Name: "classlabels_int64s", Value: []int64{}}, {Name: "classlabels_strings", Value: []string{"no", "yes"}}}}
	for _, c := range []struct {
		nodes []onnx.Node
		want  []string
	}{
		{nil, nil},
		{[]onnx.Node{trees}, []string{"0", "1"}},
		{[]onnx.Node{trees, names, {Op: "Cast"}}, []string{"no", "yes"}}, // as the answer calls them
	} {
		if got := Classes(&onnx.Model{Nodes: c.nodes}); !slices.Equal(got, c.want) {
			t.Errorf("%v, want %v", got, c.want)
		}
	}
}
