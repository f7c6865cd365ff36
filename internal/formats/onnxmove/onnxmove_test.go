package onnxmove

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/onnx"
)

func fileWithWeights(t *testing.T) []byte {
	value := func(name string) []onnx.Value {
		return []onnx.Value{{Name: name, Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}}}}
	}
	m := &onnx.Model{
		Name: "m", Inputs: value("x"), Outputs: value("y"),
		Nodes: []onnx.Node{{Op: "Sum", Name: "sum", In: []string{"x", "a", "b", "c"}, Out: []string{"y"}}},
		Tensors: []onnx.Tensor{
			{Name: "a", Type: onnx.Float32, Shape: []int{300, 100}, Data: make([]byte, 120000)},
			{Name: "b", Type: onnx.Float32, Shape: []int{3}, Data: make([]byte, 12)},
			{Name: "c", Type: onnx.Int8, Shape: []int{70001}, Data: make([]byte, 70001)},
		},
	}
	random := rand.NewChaCha8([32]byte{})
	for _, w := range m.Tensors {
		_, _ = random.Read(w.Data) // never fails
	}
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestParseReadsTheSameModel(t *testing.T) {
	file := fileWithWeights(t)
	want, err := onnx.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Parse(file); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the model differs from that of onnx.Parse: %v", err)
	}
}

func TestParseRefusesDamagedFiles(t *testing.T) {
	file := fileWithWeights(t)
	dims := []byte{0x08, 0xac, 0x02, 0x08, 100} // 300 × 100
	for want, damaged := range map[string][]byte{
		"truncated": bytes.Clone(file[:len(file)/2]),
		"120000 bytes for float32 of [300 101], ": bytes.Replace(file, dims, append(dims[:4:4], 101), 1),
	} {
		if _, err := Parse(damaged); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
