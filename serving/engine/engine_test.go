package engine

import (
	"encoding/binary"
	"errors"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// model has one node, with input x of rows × 2 and the constants of the test.
func model(operator string, constants []onnx.Tensor, in ...string) *onnx.Model {
	return &onnx.Model{
		Name:    "m",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}}}},
		Tensors: constants,
		Nodes:   []onnx.Node{{Op: operator, Name: "n", In: in, Out: []string{"y"}}},
	}
}

func list(values ...int64) onnx.Tensor {
	t := onnx.Tensor{Name: "list", Type: onnx.Int64, Shape: []int{len(values)}}
	for _, v := range values {
		t.Data = binary.LittleEndian.AppendUint64(t.Data, uint64(v))
	}
	return t
}

func TestWhatTheEngineCanNotRunIsNamed(t *testing.T) {
	for want, m := range map[string]*onnx.Model{
		"node n (Bernoulli): the operator Bernoulli is not supported":   model("Bernoulli", nil, "x"),
		"node n (Reshape): input 1 is missing":                          model("Reshape", nil, "x"),
		"node n (Add): shapes [[2 2] [3]] cannot be broadcast together": model("Add", []onnx.Tensor{{Name: "b", Type: onnx.Float32, Shape: []int{3}, Data: make([]byte, 12)}}, "x", "b"),
		"node n (Gemm): linear of [[2 2] [3 1]]: want rows × in, in × ": model("Gemm", []onnx.Tensor{{Name: "w", Type: onnx.Float32, Shape: []int{3, 1}, Data: make([]byte, 12)}}, "x", "w"),
	} {
		if _, err := Load(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	for want, spoil := range map[string]func(m *onnx.Model){
		"input x: shape [2 1099511627776 1099511627776]": func(m *onnx.Model) { m.Inputs[0].Shape = []onnx.Dim{{Name: "rows"}, {Size: 1 << 40}, {Size: 1 << 40}} },
		"node n (Conv): the result: shape [2 1 2097156 2097156]": func(m *onnx.Model) {
			m.Inputs[0].Shape = []onnx.Dim{{Name: "rows"}, {Size: 1}, {Size: 4}, {Size: 4}}
			m.Tensors = []onnx.Tensor{{Name: "w", Type: onnx.Float32, Shape: []int{1, 1, 1, 1}, Data: make([]byte, 4)}}
			m.Nodes[0].Op, m.Nodes[0].In = "Conv", []string{"x", "w"}
			m.Nodes[0].Attributes = []onnx.Attribute{{Name: "pads", Value: []int64{1 << 20, 1 << 20, 1 << 20, 1 << 20}}}
		},
	} {
		m := model("Relu", nil, "x")
		spoil(m)
		if _, err := Load(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestWeightsAreHeldOnce(t *testing.T) {
	const size = 8 << 20
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before := heap()
	w := onnx.Tensor{Name: "w", Type: onnx.Float32, Shape: []int{2, size / 8}, Data: make([]byte, size)}
	m := model("MatMul", []onnx.Tensor{w}, "x", "w")
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Tensors[0].Data) != size {
		t.Error("Load has changed the caller's model")
	}
	if held := heap() - before; held > size*3/2 {
		t.Errorf("the engine holds %d bytes for %d bytes of weights", held, size)
	}
	runtime.KeepAlive(e)
}

// Whole numbers beyond 2²⁴, which a float32 doesn't hold, are computed as they are.
func TestWholeNumbersStayWhole(t *testing.T) {
	m := model("Add", []onnx.Tensor{list(1<<40, 1)}, "x", "list")
	m.Inputs[0].Type = onnx.Int64
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	in := serving.Tensor{Name: "x", Type: serving.INT64, Shape: []int{1, 2}, Data: whole64(1<<50+3, -1<<62)}
	out, err := e.Run([]serving.Tensor{in})
	if err != nil {
		t.Fatal(err)
	}
	if want := whole64(1<<50+1<<40+3, -1<<62+1); out[0].Type != serving.INT64 || string(out[0].Data) != string(want) {
		t.Errorf("%v, want %v", out[0], want)
	}
}

// Clones share what was translated, also of whole numbers, which take more memory.
func TestClonesAnswerTheSame(t *testing.T) {
	m := model("Neg", nil, "x")
	m.Inputs[0].Type = onnx.Int64
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []serving.Engine{e, e.Clone()} {
		out, err := e.Run([]serving.Tensor{{Name: "x", Type: serving.INT64, Shape: []int{1, 2}, Data: whole64(5, -7)}})
		if err != nil || string(out[0].Data) != string(whole64(-5, 7)) {
			t.Errorf("%v, want -5 and 7: %v", out, err)
		}
	}
}

func whole64(values ...int64) (data []byte) {
	for _, v := range values {
		data = binary.LittleEndian.AppendUint64(data, uint64(v))
	}
	return data
}

// What operators panic about ends the loading, not the server.
func TestWhatOperatorsNeverHaveIsAnError(t *testing.T) {
	scales := onnx.Tensor{Name: "two", Type: onnx.Float32, Shape: []int{2}, Data: make([]byte, 8)}
	far := model("DequantizeLinear", []onnx.Tensor{scales}, "x", "two")
	far.Nodes[0].Attributes = []onnx.Attribute{{Name: "axis", Value: int64(-9)}}
	for want, m := range map[string]*onnx.Model{
		"9 dimensions: at most 8 are supported":                   model("Reshape", []onnx.Tensor{list(-1, 1, 1, 1, 1, 1, 1, 1, 1)}, "x", "list"),
		"scales or zero points of shape [2] for axis -7 of [2 2]": far,
	} {
		if _, err := Load(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// answer is what m makes of one row.
func answer(t *testing.T, m *onnx.Model, typ serving.Type, row ...int) ([]float32, []int, error) {
	t.Helper()
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	in := serving.Tensor{Name: "x", Type: typ, Shape: []int{1, len(row)}}
	for _, v := range row {
		if typ == serving.INT64 {
			in.Data = binary.LittleEndian.AppendUint64(in.Data, uint64(v))
		} else {
			in.Data = binary.LittleEndian.AppendUint32(in.Data, math.Float32bits(float32(v)))
		}
	}
	out, err := e.Run([]serving.Tensor{in})
	if err != nil {
		return nil, nil, err
	}
	var got []float32
	size := out[0].Type.Bytes()
	for at := 0; at < len(out[0].Data); at += size {
		got = append(got, number(out[0].Type, out[0].Data[at:at+size]))
	}
	return got, out[0].Shape, nil
}

func number(t serving.Type, data []byte) float32 {
	switch t {
	case serving.INT64:
		return float32(int64(binary.LittleEndian.Uint64(data)))
	case serving.INT8:
		return float32(int8(data[0]))
	case serving.UINT8:
		return float32(data[0])
	}
	return math.Float32frombits(binary.LittleEndian.Uint32(data))
}

// A single index leaves its axis out, and a negative one counts from the end.
func TestGather(t *testing.T) {
	one := list(-1)
	one.Shape = nil
	for _, x := range []struct {
		indices onnx.Tensor
		want    []float32
		shape   []int
	}{{one, []float32{7}, []int{1}}, {list(-1, 0), []float32{7, 5}, []int{1, 2}}} {
		m := model("Gather", []onnx.Tensor{x.indices}, "x", "list")
		m.Nodes[0].Attributes = []onnx.Attribute{{Name: "axis", Value: int64(1)}}
		if got, shape, err := answer(t, m, serving.FP32, 5, 7); err != nil || !slices.Equal(got, x.want) || !slices.Equal(shape, x.shape) {
			t.Errorf("indices of shape %v: %v of shape %v, want %v of %v: %v", x.indices.Shape, got, shape, x.want, x.shape, err)
		}
	}
}

// A number out of a list goes with any shape.
func TestASingleNumberIsAdded(t *testing.T) {
	three := onnx.Tensor{Name: "three", Type: onnx.Float32, Shape: []int{3}}
	for _, v := range []float32{4, 8, 9} {
		three.Data = binary.LittleEndian.AppendUint32(three.Data, math.Float32bits(v))
	}
	one := list(1)
	one.Shape = nil
	m := model("Add", []onnx.Tensor{three, one}, "x", "eight")
	m.Nodes = append([]onnx.Node{{Op: "Gather", Name: "g", In: []string{"three", "list"}, Out: []string{"eight"}}}, m.Nodes...)
	if got, _, err := answer(t, m, serving.FP32, 1, 2); err != nil || !slices.Equal(got, []float32{9, 10}) {
		t.Errorf("%v, want [9 10]: %v", got, err)
	}
}

// An id that a table hasn't is the client's mistake.
func TestAnUnknownIDIsABadRequest(t *testing.T) {
	m := model("Gather", []onnx.Tensor{{Name: "table", Type: onnx.Float32, Shape: []int{3, 1}, Data: make([]byte, 12)}}, "table", "x")
	m.Inputs[0].Type = onnx.Int64
	if _, _, err := answer(t, m, serving.INT64, 2, 3); !errors.As(err, new(*serving.BadRequest)) || !strings.Contains(err.Error(), "from 0 to 2") {
		t.Errorf("id 3 of 3: %v", err)
	}
}

// The quotient of whole numbers is cut off, below 0 too.
func TestWholeNumbersAreDivided(t *testing.T) {
	m := model("Div", []onnx.Tensor{list(2)}, "x", "list")
	m.Inputs[0].Type = onnx.Int64
	if got, _, err := answer(t, m, serving.INT64, 7, -7); err != nil || !slices.Equal(got, []float32{3, -3}) {
		t.Errorf("%v, want [3 -3]: %v", got, err)
	}
}

// A zero point says by its type what is stored, wherever it comes from.
func TestZeroPointsOfNodes(t *testing.T) {
	m := model("QuantizeLinear", []onnx.Tensor{{Name: "scale", Type: onnx.Float32, Data: binary.LittleEndian.AppendUint32(nil, math.Float32bits(1))}}, "x", "scale", "zero")
	zero := onnx.Node{Op: "Constant", Name: "z", Out: []string{"zero"}, Attributes: []onnx.Attribute{{Name: "value", Value: onnx.Tensor{Type: onnx.Int8, Data: []byte{0}}}}}
	m.Nodes = append([]onnx.Node{zero}, m.Nodes...)
	if got, _, err := answer(t, m, serving.FP32, -1, 200); err != nil || !slices.Equal(got, []float32{-1, 127}) {
		t.Errorf("%v, want [-1 127]: %v", got, err)
	}
}

func TestAModelWithARangeForABatchMixesRows(t *testing.T) {
	m := model("DynamicQuantizeLinear", nil, "x")
	m.Nodes[0].Out = []string{"y", "scale", "zero"}
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := Load(model("Relu", nil, "x"))
	if err != nil {
		t.Fatal(err)
	}
	if !e.Mixes() || plain.Mixes() {
		t.Errorf("with a range for the batch: %t, without: %t", e.Mixes(), plain.Mixes())
	}
}

// chain is a model of nodes that follow each other from x, of rows × 3, to y.
func chain(typ onnx.Type, constants []onnx.Tensor, nodes ...onnx.Node) *onnx.Model {
	m := model("Identity", constants, "x")
	m.Inputs[0].Type, m.Inputs[0].Shape[1] = typ, onnx.Dim{Size: 3}
	from := "x"
	for i := range nodes {
		nodes[i].Name, nodes[i].In[0] = nodes[i].Op, from
		from = nodes[i].Op
		nodes[i].Out = []string{from}
	}
	nodes[len(nodes)-1].Out[0] = "y"
	m.Nodes = nodes
	return m
}

func with(name string, value any) []onnx.Attribute {
	return []onnx.Attribute{{Name: name, Value: value}}
}

// Rows come from different clients, unless the graph lets them meet.
func TestRowsStayApartWhereTheGraphSaysSo(t *testing.T) {
	zero := list(0)
	zero.Name, zero.Shape = "zero", nil
	ranges := []onnx.Node{ // numbers the rows, so that their place in a batch counts
		{Op: "Shape", Name: "s", In: []string{"x"}, Out: []string{"shape"}},
		{Op: "Gather", Name: "g", In: []string{"shape", "zero"}, Out: []string{"rows"}},
		{Op: "Cast", Name: "c", In: []string{"rows"}, Out: []string{"count"}, Attributes: with("to", int64(onnx.Float32))},
	}
	counted := chain(onnx.Float32, []onnx.Tensor{zero}, onnx.Node{Op: "Div", In: []string{"x", "count"}})
	counted.Nodes = append(ranges, counted.Nodes...)
	for _, x := range []struct {
		what  string
		model *onnx.Model
		mixes bool
	}{
		{"a function of each number", chain(onnx.Float32, nil, onnx.Node{Op: "Relu", In: []string{""}}), false},
		{"a distribution over a row", chain(onnx.Float32, nil, onnx.Node{Op: "Softmax", In: []string{""}, Attributes: with("axis", int64(1))}), false},
		{"a distribution over the rows", chain(onnx.Float32, nil, onnx.Node{Op: "Softmax", In: []string{""}, Attributes: with("axis", int64(0))}), true},
		{"a distribution over the rows, which lie along the other axis", chain(onnx.Float32, nil,
			onnx.Node{Op: "Transpose", In: []string{""}}, onnx.Node{Op: "Softmax", In: []string{""}, Attributes: with("axis", int64(1))}, onnx.Node{Op: "Identity", In: []string{""}}), true},
		{"a mean over the rows, taken off", chain(onnx.Float32, nil, onnx.Node{Op: "MeanVarianceNormalization", In: []string{""}, Attributes: with("axes", []int64{0})}), true},
		{"the number of rows", counted, true},
	} {
		e, err := Load(x.model)
		if err != nil {
			t.Errorf("%s: %v", x.what, err)
			continue
		}
		if e.Mixes() != x.mixes {
			t.Errorf("%s: rows mix: %t, want %t", x.what, e.Mixes(), x.mixes)
		}
	}
}

// Fractions are cut off, below 0 too.
func TestCastToWholeNumbers(t *testing.T) {
	m := model("Cast", nil, "x")
	m.Nodes[0].Attributes = with("to", int64(onnx.Int64))
	e, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	in := serving.Tensor{Name: "x", Type: serving.FP32, Shape: []int{1, 2}}
	for _, v := range []float32{-0.5, 2.9} {
		in.Data = binary.LittleEndian.AppendUint32(in.Data, math.Float32bits(v))
	}
	if out, err := e.Run([]serving.Tensor{in}); err != nil || string(out[0].Data) != string(whole64(0, 2)) {
		t.Errorf("%v, want 0 and 2: %v", out, err)
	}
}
