package translate

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// constantly is a tensor of float32.
func constantly(name string, shape []int, numbers ...float32) onnx.Tensor {
	t := onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape}
	for _, x := range numbers {
		t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(x))
	}
	return t
}

// nodes are written as "result = Operator operand operand".
func nodes(text string, attributes ...onnx.Attribute) (list []onnx.Node) {
	for line := range strings.Lines(text) {
		if w := strings.Fields(line); len(w) > 0 {
			list = append(list, onnx.Node{Op: w[2], Name: w[0], In: w[3:], Out: w[:1], Attributes: attributes})
		}
	}
	return list
}

// What is joined computes the same as what it was, whatever the order of its operands.
func TestSimplify(t *testing.T) {
	numbers := []onnx.Tensor{
		constantly("half", nil, 0.5), constantly("one", nil, 1), constantly("two", nil, 2), constantly("three", nil, 3),
		constantly("small", nil, 0.044715), constantly("root", nil, 0.7978846), constantly("eps", nil, 1e-5),
		constantly("gain", []int{2}, 2, 3), constantly("offset", []int{2}, -1, 1),
		constantly("filters", []int{2, 2, 1}, 1, 2, 3, 4), constantly("mean", []int{2}, 0.5, -0.5), constantly("variance", []int{2}, 4, 0.25),
	}
	for _, x := range []struct {
		what, nodes, want string
		attributes        []onnx.Attribute
		shape             op.Shape
	}{
		{"GELU by tanh", `
			cube = Pow x three
			less = Mul small cube
			sum = Add x less
			inner = Mul root sum
			tanh = Tanh inner
			gate = Add one tanh
			halved = Mul half x
			y = Mul halved gate`, "Gelu", nil, op.Shape{3, 2}},
		{"GELU with a cube of products, and the half at the end", `
			square = Mul x x
			cube = Mul square x
			less = Mul cube small
			sum = Add less x
			inner = Mul sum root
			tanh = Tanh inner
			gate = Add tanh one
			whole = Mul gate x
			y = Mul whole half`, "Gelu", nil, op.Shape{3, 2}},
		{"a gate of another number", `
			tanh = Tanh x
			gate = Add tanh one
			whole = Mul gate x
			y = Mul whole half`, "Tanh Add Mul Mul", nil, op.Shape{3, 2}},
		{"layer normalisation", `
			m = ReduceMean x
			d = Sub x m
			square = Pow d two
			v = ReduceMean square
			sum = Add v eps
			deviation = Sqrt sum
			n = Div d deviation
			scaled = Mul n gain
			y = Add scaled offset`, "LayerNormalization", []onnx.Attribute{{Name: "axes", Value: []int64{-1}}}, op.Shape{3, 2}},
		{"a normalisation over another axis", `
			m = ReduceMean x
			d = Sub x m
			square = Pow d two
			v = ReduceMean square
			sum = Add v eps
			deviation = Sqrt sum
			n = Div d deviation
			scaled = Mul n gain
			y = Add scaled offset`, "ReduceMean Sub Pow ReduceMean Add Sqrt Div Mul Add", []onnx.Attribute{{Name: "axes", Value: []int64{0}}}, op.Shape{3, 2}},
		{"a convolution and its normalisation", `
			c = Conv x filters
			y = BatchNormalization c gain offset mean variance`, "Conv", nil, op.Shape{1, 2, 3}},
		{"a convolution that others read too", `
			c = Conv x filters
			n = BatchNormalization c gain offset mean variance
			y = Add c n`, "Conv BatchNormalization Add", nil, op.Shape{1, 2, 3}},
	} {
		m := &onnx.Model{
			Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32}},
			Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32}},
			Sets:    []onnx.Set{{Version: 13}}, Tensors: numbers, Nodes: nodes(x.nodes, x.attributes...),
		}
		small := Simplify(m)
		var operators []string
		for _, n := range small.Nodes {
			operators = append(operators, n.Op)
		}
		if got := strings.Join(operators, " "); got != x.want {
			t.Errorf("%s is %s, want %s", x.what, got, x.want)
		}
		got, want := answerOf(t, small, x.shape), answerOf(t, m, x.shape)
		if approx.MaxDiff(got, want) > 1e-5 {
			t.Errorf("%s: %v, want %v", x.what, got, want)
		}
	}
}

// answerOf is what m makes of a few numbers.
func answerOf(t *testing.T, m *onnx.Model, s op.Shape) []float32 {
	t.Helper()
	constants, err := NewConstants(m)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Translate(m, constants, []Input{{Name: "x", Type: onnx.Float32, Shape: s}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	step, err := (program.CPU{}).Load(p.Program)
	if err != nil {
		t.Fatal(err)
	}
	step.Bind(p.In[0].Program(), []float32{-2, 0.5, 1, 3, -0.25, 0})
	if err := step.Run(op.Draw{}, nil); err != nil {
		t.Fatal(err)
	}
	return slices.Clone(step.Read(p.Out[0].Program()))
}
