package export

import (
	"encoding/binary"
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// writer is the nn.Backend that a network is written down with. Its values are names.
type writer struct {
	nodes   []onnx.Node
	tensors []onnx.Tensor
	begun   bool             // the input is there
	unknown map[string]error // results of operators that can't be written, by name

	// What ONNX files among the layers have brought:
	foreign map[string]bool // the names of their nodes
	sets    []onnx.Set
	inputs  []onnx.Value // nil where they take the network's
	rows    *onnx.Dim    // nil where they are open
}

// Tensor declares an input or a weight.
func (w *writer) Tensor(k nn.Kind, name string, shape nn.Shape, initial func([]float32)) (any, error) {
	switch k {
	case nn.Param, nn.State:
		w.tensors = append(w.tensors, onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape})
	case nn.Constant:
		x := make([]float32, shape.Size())
		initial(x)
		return w.constant("constant", x, shape...), nil
	case nn.Input:
		if !w.begun { // else it is the target, which only the loss needs
			w.begun = true
			return Input, nil
		}
	}
	return name, nil
}

// Places counts along each row, however many the input has.
func (w *writer) Places(s nn.Shape) (any, error) {
	places := make([]float32, s[1])
	for i := range places {
		places[i] = float32(i)
	}
	rows := w.slice(w.add("Shape", []string{Input}, ""), op.Slice{End: 1, Step: 1})
	shape := w.add("Concat", []string{rows, w.integers(s[1])}, "", onnx.Attribute{Name: "axis", Value: int64(0)})
	return w.add("Expand", []string{w.constant("places", places, 1, s[1]), shape}, ""), nil
}

// Learn is nothing: a model that is served learns no more.
func (w *writer) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

// Op writes the nodes of an operator. One that can't be written matters only if the output
// needs it: losses don't have to.
func (w *writer) Op(o op.Op, _ nn.Shape, operands []nn.Value) (any, error) {
	in := make([]string, len(operands))
	for i, v := range operands {
		in[i] = v.Of.(string)
	}
	if write, ok := writeOp(o); ok {
		return write(w, in, operands), nil
	}
	out := w.add("Unknown", in, "")
	if w.unknown == nil {
		w.unknown = make(map[string]error)
	}
	w.unknown[out] = fmt.Errorf("operator %s has no form in ONNX that gorun writes", op.Name(o))
	return out, nil
}

// add appends a node with one result, and returns that one's name.
func (w *writer) add(operator string, in []string, out string, attributes ...onnx.Attribute) string {
	name := fmt.Sprintf("%s_%d", operator, len(w.nodes))
	if out == "" {
		out = name
	}
	w.nodes = append(w.nodes, onnx.Node{Op: operator, Name: name, In: in, Out: []string{out}, Attributes: attributes})
	return out
}

// slice is a part of x.
func (w *writer) slice(x string, s op.Slice) string {
	return w.add("Slice", []string{x, w.integers(s.Start), w.integers(s.End), w.integers(s.Axis), w.integers(s.Step)}, "")
}

// reshape is x with other sizes, where 0 is the size that it has.
func (w *writer) reshape(x string, to ...int) string {
	return w.add("Reshape", []string{x, w.integers(to...)}, "")
}

// integers is a constant list, as shapes are given.
func (w *writer) integers(list ...int) string {
	t := onnx.Tensor{Name: fmt.Sprintf("list_%d", len(w.tensors)), Type: onnx.Int64, Shape: []int{len(list)}, Data: []byte{}}
	for _, v := range list {
		t.Data = binary.LittleEndian.AppendUint64(t.Data, uint64(v))
	}
	w.tensors = append(w.tensors, t)
	return t.Name
}

// number is a constant.
func (w *writer) number(v float32) string { return w.constant("number", []float32{v}) }

func (w *writer) constant(kind string, x []float32, shape ...int) string {
	t := onnx.Tensor{Name: fmt.Sprintf("%s_%d", kind, len(w.tensors)), Type: onnx.Float32, Shape: append([]int{}, shape...), Data: floats(x)}
	w.tensors = append(w.tensors, t)
	return t.Name
}
