package export

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// writer is an nn.Backend that records a network as ONNX nodes. Its values are ONNX value names.
type writer struct {
	nodes   []onnx.Node
	tensors []onnx.Tensor
	input   string           // the name of the first input
	made    map[string]step  // results of operators, by name
	unknown map[string]error // results of operators that can't be written, by name

	// State from ONNX files that are used as layers:
	foreign map[string]bool // the names of their nodes
	sets    []onnx.Set
	inputs  []onnx.Value // nil if they take the network's input
	rows    *onnx.Dim    // fixed batch size; nil if dynamic
}

// A step records the operator and operands that produced a value of the exported graph.
type step struct {
	op       op.Op
	operands []nn.Value
}

// These prefixes keep the program's input and weight names from clashing with each other or with generated names.
// They are removed when the graph is complete.
const (
	inputPrefix  = "input:"
	weightPrefix = "weight:"
)

// Tensor implements nn.Backend. It declares an input, a weight or a constant of the ONNX graph and returns its
// name.
func (w *writer) Tensor(k nn.Kind, name string, shape nn.Shape, initial func([]float32)) (any, error) {
	switch k {
	case nn.Param, nn.State:
		name = weightPrefix + name
		w.tensors = append(w.tensors, onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape})
	case nn.Constant:
		x := make([]float32, shape.Size())
		initial(x)
		return w.constant("constant", x, shape...), nil
	case nn.Mask: // a request has no padding
		return w.constant("mask", slices.Repeat([]float32{1}, shape.Size()), shape...), nil
	case nn.Input:
		name = inputPrefix + name
		w.input = cmp.Or(w.input, name)
	}
	return name, nil
}

// Places appends the nodes that compute the position IDs 0, 1, … of a sequence for each row, for any batch size.
func (w *writer) Places(s nn.Shape) (any, error) {
	places := make([]float32, s[1])
	for i := range places {
		places[i] = float32(i)
	}
	rows := w.slice(w.add("Shape", []string{w.input}, ""), op.Slice{End: 1, Step: 1})
	shape := w.add("Concat", []string{rows, w.integers(s[1])}, "", onnx.Attribute{Name: "axis", Value: int64(0)})
	return w.add("Expand", []string{w.constant("places", places, 1, s[1]), shape}, ""), nil
}

// Learn does nothing, because an exported model is not trained.
func (w *writer) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

// Op implements nn.Backend. It appends the ONNX nodes for operator o and returns the name of the result. An
// operator that cannot be exported causes an error later, and only if a model output depends on it, so losses need
// not be exportable.
func (w *writer) Op(o op.Op, _ nn.Shape, operands []nn.Value) (any, error) {
	in := make([]string, len(operands))
	for i, v := range operands {
		in[i] = v.Of.(string)
	}
	if write, ok := writeOp(o); ok {
		out := write(w, in, operands)
		if !slices.Contains(in, out) {
			w.made[out] = step{o, operands}
		}
		return out, nil
	}
	out := w.add("Unknown", in, "")
	name := op.Name(o)
	if call, ok := o.(fmt.Stringer); ok { // a gorgonia operator
		name = call.String()
	}
	w.unknown[out] = fmt.Errorf("operator %s cannot be exported to ONNX: "+
		"compute the outputs with operators that docs/reference/operators.md lists as exportable", name)
	return out, nil
}

// origin looks through any Reshape operators and returns the operator call that computed v's elements, and that
// call's result. The step is zero for an input or a weight.
func (w *writer) origin(v nn.Value) (step, nn.Value) {
	for {
		s := w.made[v.Of.(string)]
		if _, ok := s.op.(op.Reshape); !ok {
			return s, v
		}
		v = s.operands[0]
	}
}

// shaped returns the name of an ONNX value that holds v's elements in the given shape. It skips earlier Reshapes of
// v, so at most one is needed.
func (w *writer) shaped(v nn.Value, shape ...int) string {
	_, v = w.origin(v)
	if v.Shape.Equal(shape) {
		return v.Of.(string)
	}
	return w.reshape(v.Of.(string), shape...)
}

// apply appends an ONNX node without attributes and returns the name of its result.
func (w *writer) apply(operator string, in ...string) string { return w.add(operator, in, "") }

// cast appends an ONNX Cast node that converts x to the given element type, and returns the name of its result.
func (w *writer) cast(x string, to onnx.Type) string {
	return w.add("Cast", []string{x}, "", integer("to", int(to)))
}

// transpose appends an ONNX Transpose node that permutes the axes of x, and returns the name of its result.
func (w *writer) transpose(x string, axes ...int) string {
	return w.add("Transpose", []string{x}, "", onnx.Attribute{Name: "perm", Value: wide(axes)})
}

func integer(name string, v int) onnx.Attribute { return onnx.Attribute{Name: name, Value: int64(v)} }

// add appends an ONNX node with one result and returns the result's name, which is generated if out is empty.
func (w *writer) add(operator string, in []string, out string, attributes ...onnx.Attribute) string {
	name := func(op string, index int) string { return fmt.Sprintf("%s_%d", op, index) }
	return onnxbuild.Into(&w.nodes).NamedBy(name).Add(operator, out, in, attributes...)
}

// slice appends an ONNX Slice node for x and returns the name of its result.
func (w *writer) slice(x string, s op.Slice) string {
	return w.add("Slice", []string{x, w.integers(s.Start), w.integers(s.End), w.integers(s.Axis), w.integers(s.Step)}, "")
}

// reshape appends a Reshape node. A size of 0 keeps that dimension of x.
func (w *writer) reshape(x string, to ...int) string {
	return w.add("Reshape", []string{x, w.integers(to...)}, "")
}

// integers adds a constant int64 vector, such as a shape, to the ONNX graph and returns its name.
func (w *writer) integers(list ...int) string {
	t := onnx.Tensor{Name: fmt.Sprintf("list_%d", len(w.tensors)), Type: onnx.Int64, Shape: []int{len(list)}, Data: []byte{}}
	for _, v := range list {
		t.Data = binary.LittleEndian.AppendUint64(t.Data, uint64(v))
	}
	w.tensors = append(w.tensors, t)
	return t.Name
}

// number adds a float32 scalar constant to the ONNX graph and returns its name.
func (w *writer) number(v float32) string { return w.constant("number", []float32{v}) }

func (w *writer) constant(kind string, x []float32, shape ...int) string {
	t := onnx.Tensor{Name: fmt.Sprintf("%s_%d", kind, len(w.tensors)), Type: onnx.Float32, Shape: append([]int{}, shape...), Data: floats(x)}
	w.tensors = append(w.tensors, t)
	return t.Name
}
