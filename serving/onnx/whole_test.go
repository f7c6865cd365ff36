package onnx

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

// scattered writes a model whose tensors lie in weights.bin, as the pairs say, and returns the file
// that has them all.
func scattered(t *testing.T, path string, pairs func(name string, offset, length int) []string) []byte {
	t.Helper()
	file, err := perceptron().Marshal()
	if err != nil {
		t.Fatal(err)
	}
	var p onnxpb.ModelProto
	if err := proto.Unmarshal(file, &p); err != nil {
		t.Fatal(err)
	}
	var data []byte
	leave := func(tensor *onnxpb.TensorProto) {
		said := pairs(tensor.GetName(), len(data), len(tensor.RawData))
		data = append(data, tensor.RawData...)
		tensor.RawData, tensor.DataLocation = nil, onnxpb.TensorProto_EXTERNAL.Enum()
		for i := 0; i < len(said); i += 2 {
			tensor.ExternalData = append(tensor.ExternalData, &onnxpb.StringStringEntryProto{Key: &said[i], Value: &said[i+1]})
		}
	}
	leave(p.Graph.Node[1].Attribute[3].T)
	for _, tensor := range p.Graph.Initializer {
		leave(tensor)
	}
	small, err := proto.Marshal(&p)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{path: small, filepath.Join(filepath.Dir(path), "weights.bin"): data} {
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return file
}

func TestWeightsBesideTheModel(t *testing.T) {
	path := filepath.Join(t.TempDir(), "model.onnx")
	want := scattered(t, path, func(name string, offset, length int) []string {
		if name == "b" { // the last: to the end
			return []string{"location", "weights.bin", "offset", fmt.Sprint(offset)}
		}
		return []string{"location", "weights.bin", "offset", fmt.Sprint(offset), "length", fmt.Sprint(length), "checksum", "0"}
	})
	got, err := ReadWhole(path)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, %v; want %d", len(got), err, len(want))
	}
	if err := os.WriteFile(path, want, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err = ReadWhole(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("a model in one file: read %d bytes, %v", len(got), err)
	}
}

func TestWeightsThatAreNotThere(t *testing.T) {
	for want, pairs := range map[string][]string{
		"tensor w is stored in gone.bin, which does not exist: copy it next to the model":            {"location", "gone.bin"},
		`tensor w: "../weights.bin" is not inside the model's directory`:                             {"location", "../weights.bin"},
		"tensor w is stored in an external file: use gorun bundle add MODEL.onnx BUNDLE to embed it": {"offset", "0"},
		"tensor w: . is not a regular file":                                                          {"location", "."},
		`tensor w: invalid external data offset "-4"`:                                                {"location", "weights.bin", "offset", "-4"},
		`tensor w: invalid external data length "many"`:                                              {"location", "weights.bin", "length", "many"},
		"tensor w extends past the end of weights.bin, which has 44 bytes: copy the file again":      {"location", "weights.bin", "offset", "40", "length", "8"},
		"tensor w extends past the end of weights.bin, which has 44 bytes: copy the file again\n":    {"location", "weights.bin", "offset", "45"},
		"the model exceeds 2 GiB, the limit for an ONNX file, with the data in large.bin":            {"location", "large.bin"},
		"tensor w: 44 bytes for float32 of [2 3], want 24":                                           {"location", "weights.bin"},
	} {
		path := filepath.Join(t.TempDir(), "model.onnx")
		scattered(t, path, func(string, int, int) []string { return pairs })
		large, err := os.Create(filepath.Join(filepath.Dir(path), "large.bin"))
		if err != nil {
			t.Fatal(err)
		}
		if err := large.Truncate(1 << 31); err != nil { // and takes no room
			t.Fatal(err)
		}
		large.Close()
		file, err := ReadWhole(path)
		if err == nil {
			_, err = Parse(file)
		}
		if err == nil || !strings.Contains(err.Error(), strings.TrimSpace(want)) {
			t.Errorf("%v: %v, want %s", pairs, err, want)
		}
	}
}
