package bundle

import (
	"bytes"
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Foreign returns a Version for an ONNX file that another program wrote, including any external data files.
func Foreign(path string) (Version, error) {
	file, err := onnx.ReadWhole(path)
	if err != nil {
		return Version{}, err
	}
	for _, other := range otherFormats {
		if bytes.HasPrefix(file, []byte(other.begins)) {
			return Version{}, fmt.Errorf("%s is %s: convert it to ONNX with %s", path, other.kind, other.exporter)
		}
	}
	m, err := onnx.Parse(file)
	if err != nil {
		return Version{}, fmt.Errorf("%s: %w", path, err)
	}
	return Version{Model: m, File: file, Provenance: map[string]string{
		"file":     filepath.Base(path),
		"producer": cmp.Or(strings.TrimSpace(m.Producer+" "+m.Version), "unknown"),
	}}, nil
}

// otherFormats identifies common non-ONNX model formats by their leading bytes.
var otherFormats = []struct{ begins, kind, exporter string }{
	{"PK\x03\x04", "a zip archive, as PyTorch and Keras save models", "torch.onnx.export or tf2onnx"},
	{"\x80\x02", "a Python pickle", "skl2onnx or torch.onnx.export"},
	{"\x80\x03", "a Python pickle", "skl2onnx or torch.onnx.export"},
	{"\x80\x04", "a Python pickle", "skl2onnx or torch.onnx.export"},
	{"\x80\x05", "a Python pickle", "skl2onnx or torch.onnx.export"},
	{"\x89HDF\r\n", "an HDF5 file, as Keras saves models", "tf2onnx"},
	{"{", "JSON, as XGBoost saves models", "onnxmltools"},
	{"tree\n", "a LightGBM model", "onnxmltools"},
}

// Classes returns the class labels stored in a classifier's nodes, as in models from scikit-learn and XGBoost. It
// returns nil if no node has labels.
func Classes(m *onnx.Model) (names []string) { return answer.Values(m) }
