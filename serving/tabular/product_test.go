package tabular_test

import (
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/tabular"
)

func constant(name string, t onnx.Type, numbers any, shape ...int) onnx.Tensor {
	data, _ := binary.Append(nil, binary.LittleEndian, numbers)
	return onnx.Tensor{Name: name, Type: t, Shape: shape, Data: data}
}

// prepared chooses three of four columns, fills them in, scales and multiplies them.
func prepared() *onnx.Model {
	across := onnx.Attribute{Name: "axis", Value: int64(1)}
	return &onnx.Model{
		Sets:    []onnx.Set{{Version: onnx.OperatorSet}, {Domain: "ai.onnx.ml", Version: 3}},
		Inputs:  []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 4}}}},
		Outputs: []onnx.Value{{Name: "output", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
		Tensors: []onnx.Tensor{
			constant("chosen", onnx.Int64, []int64{3, 0, 2}, 3), constant("shift", onnx.Float32, []float32{0.5, -1, 2}, 3),
			constant("weights", onnx.Float32, []float32{1, -2, 0.3, 4, 5, 0.6}, 3, 2), constant("bias", onnx.Float32, []float32{7, -8}, 2),
		},
		Nodes: []onnx.Node{
			{Op: "Gather", In: []string{"input", "chosen"}, Out: []string{"a"}, Attributes: []onnx.Attribute{across}},
			{Op: "ai.onnx.ml.Imputer", In: []string{"a"}, Out: []string{"b"}, Attributes: []onnx.Attribute{
				{Name: "imputed_value_floats", Value: []float32{9, 8, 7}}, {Name: "replaced_value_float", Value: float32(math.NaN())},
			}},
			{Op: "ai.onnx.ml.Scaler", In: []string{"b"}, Out: []string{"c"}, Attributes: []onnx.Attribute{
				{Name: "offset", Value: []float32{1, 0, -3}}, {Name: "scale", Value: []float32{2, 0.1, -1}},
			}},
			{Op: "Concat", In: []string{"c"}, Out: []string{"d"}, Attributes: []onnx.Attribute{across}},
			{Op: "Sub", In: []string{"d", "shift"}, Out: []string{"e"}},
			{Op: "Gemm", In: []string{"e", "weights", "bias"}, Out: []string{"f"}},
			{Op: "Add", In: []string{"f", "bias"}, Out: []string{"output"}},
		},
	}
}

func run(t *testing.T, m *onnx.Model, in []serving.Tensor) []float32 {
	t.Helper()
	e, err := engine.Load(m)
	if err != nil {
		t.Fatal(err)
	}
	out, err := e.Run(in)
	if err != nil {
		t.Fatal(err)
	}
	return numeric.Decode[float32](out[0].Data)
}

// The whole graph on dense rows checks the product of sparse ones.
func TestAProductAnswersAsTheGraph(t *testing.T) {
	r := tabular.For(&bundle.Preprocessing{Table: &bundle.Table{Sparse: true, Numbered: &bundle.Numbered{From: 1, Count: 4}}},
		[]serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, 4}}})
	rows := r.Rows()
	for _, line := range []string{"0", "1:2 2:3 3:-4 4:0.5", "2:nan", "4:nan 1:nan 3:1"} {
		if err := rows.Libsvm(line); err != nil {
			t.Fatal(err)
		}
	}
	product, rest := r.Split(prepared())
	if product == nil {
		t.Fatal("the graph was not split")
	}
	got, want := run(t, rest, product.Of(rows, 0, 4)), run(t, prepared(), rows.Input(0, 4, nil))
	for i := range want {
		if !approx.Equal(got[i], want[i], 1e-4) {
			t.Errorf("row %d: %v, want %v", i/2, got[i], want[i])
		}
	}
	if err := rows.Libsvm("1 3:1 1:1 3:2"); err == nil || !strings.Contains(err.Error(), "has the index 3 twice") {
		t.Errorf("an index twice: %v", err)
	}
	for why, spoil := range map[string]func(m *onnx.Model){
		"a function":           func(m *onnx.Model) { m.Nodes[3].Op = "Relu" },
		"a column twice":       func(m *onnx.Model) { m.Tensors[0] = constant("chosen", onnx.Int64, []int64{0, 0, 2}, 3) },
		"a factor":             func(m *onnx.Model) { m.Nodes[5].Attributes = []onnx.Attribute{{Name: "alpha", Value: float32(2)}} },
		"a later use of a row": func(m *onnx.Model) { m.Nodes[6].In[1] = "b" },
	} {
		m := prepared()
		spoil(m)
		if product, _ := r.Split(m); product != nil {
			t.Errorf("a graph with %s was split", why)
		}
	}
}
