package onnx

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

var floats = numeric.Encode[float32]

// perceptron is relu(x·w + b) with an attribute of each type.
func perceptron() *Model {
	return &Model{
		Name: "digits", Producer: "gorun", Version: "1",
		Metadata: []Pair{{"job", "7f3a"}},
		Inputs:   []Value{{"x", Float32, []Dim{{Name: "rows"}, {Size: 2}}}},
		Outputs:  []Value{{"y", Float32, []Dim{{Name: "rows"}, {Size: 3}}}},
		Tensors: []Tensor{
			{"w", Float32, []int{2, 3}, floats(1, 2, 3, 4, 5, 6)},
			{"b", Float32, []int{3}, floats(1, -1, 0)},
		},
		Nodes: []Node{
			{"Gemm", "linear", []string{"x", "w", "b"}, []string{"z"}, []Attribute{{"alpha", float32(1)}, {"transB", int64(0)}}},
			{"Relu", "relu", []string{"z"}, []string{"y"}, []Attribute{
				{"s", "text"}, {"ints", []int64{1, 2}}, {"floats", []float32{3, 4}}, {"t", Tensor{"c", Int64, []int{1}, make([]byte, 8)}},
			}},
		},
	}
}

func TestModelsComeBackAsTheyWere(t *testing.T) {
	m := perceptron()
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, m) {
		t.Errorf("read\n%+v\nwant\n%+v", got, m)
	}
	again, err := got.Marshal()
	if err != nil || !bytes.Equal(again, file) {
		t.Errorf("a model that was read is written otherwise (%v)", err)
	}
}

func TestMarshalKeepsDeclaredTypes(t *testing.T) {
	for name, encoded := range map[string]string{
		"sequence of maps":  "\x22\x0c\x0a\x0a\x2a\x08\x08\x07\x12\x04\x0a\x02\x08\x01",
		"unknown rank":      "\x0a\x02\x08\x01",
		"unnamed dimension": "\x0a\x06\x08\x01\x12\x02\x0a\x00",
	} {
		want, got := &onnxpb.TypeProto{}, &onnxpb.ModelProto{}
		bad := proto.Unmarshal([]byte(encoded), want)
		values := []*onnxpb.ValueInfoProto{{Name: proto.String("x"), Type: want}}
		file, _ := proto.Marshal(&onnxpb.ModelProto{Graph: &onnxpb.GraphProto{Input: values, Output: values}})
		m, err := Parse(file)
		if err != nil || bad != nil {
			t.Fatal(err, bad)
		}
		if file, err = m.Marshal(); err != nil || proto.Unmarshal(file, got) != nil || !proto.Equal(got.Graph.Output[0].Type, want) {
			t.Errorf("%s: wrote %v (%v), want the type %v", name, got, err, want)
		}
	}
}

func TestCheckNamesWhatIsWrong(t *testing.T) {
	for want, breakIt := range map[string]func(*Model){
		"needs z, which no earlier node produces":            func(m *Model) { m.Nodes[0], m.Nodes[1] = m.Nodes[1], m.Nodes[0] },
		"result w: the name is taken":                        func(m *Model) { m.Nodes[0].Out[0] = "w" },
		"no node produces the output q":                      func(m *Model) { m.Outputs[0].Name = "q" },
		"tensor b: 12 bytes for float32 of [4], want 16":     func(m *Model) { m.Tensors[1].Shape[0] = 4 },
		"tensor w is of type 77, which is not supported":     func(m *Model) { m.Tensors[0].Type = 77 },
		"tensor w: shape [-2 3] has a negative dimension":    func(m *Model) { m.Tensors[0].Shape[0] = -2 },
		"attribute alpha is a int: want":                     func(m *Model) { m.Nodes[0].Attributes[0].Value = 1 },
		" has no outputs":                                    func(m *Model) { m.Nodes[0].Out = nil },
		"the graph has no output":                            func(m *Model) { m.Outputs = nil },
		"shape [1099511627776 1099511627776] has more than ": func(m *Model) { m.Tensors[0].Shape = []int{1 << 40, 1 << 40} },
	} {
		m := perceptron()
		breakIt(m)
		if _, err := m.Marshal(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %q, want %q", err, want)
		}
	}
}

func TestAnAttributeWithoutItsTensorIsRefused(t *testing.T) {
	file, err := proto.Marshal(&onnxpb.ModelProto{Graph: &onnxpb.GraphProto{Node: []*onnxpb.NodeProto{{
		OpType:    proto.String("Constant"),
		Attribute: []*onnxpb.AttributeProto{{Name: proto.String("value"), Type: onnxpb.AttributeProto_TENSOR.Enum()}},
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	want := "attribute value is declared as a tensor but has no value"
	if _, err := Parse(file); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want %q", err, want)
	}
}

func FuzzParse(f *testing.F) {
	file, err := perceptron().Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(file)
	f.Add(file[:len(file)/2])
	f.Fuzz(func(t *testing.T, file []byte) {
		m, err := Parse(file)
		if err != nil {
			return
		}
		if _, err := m.Marshal(); err != nil {
			t.Errorf("a model that was read can't be written: %v", err)
		}
	})
}
