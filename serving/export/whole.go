package export

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Whole exports a layer that was imported from an ONNX file, by copying its graph unchanged. The argument piece
// must be that graph, as an *onnx.Model. The graph's inputs begin with those of the original file, and operands[0],
// the layer's input, stands for all of these. Each further operand is connected to one of the graph's remaining
// inputs, in order.
//
// The piece may also be op.Copy, for a layer that changes only gradients.
func (w *writer) Whole(piece any, operands []nn.Value) (any, error) {
	if piece == (op.Copy{}) {
		return operands[0].Of, nil
	}
	m, ok := piece.(*onnx.Model)
	if !ok {
		return nil, fmt.Errorf("a layer of type %T cannot be exported to ONNX", piece)
	}
	if w.foreign != nil && !slices.Equal(w.sets, m.Sets) {
		return nil, errors.New("the network has ONNX files with different operator sets, which can't be merged: export them with the same set")
	}
	own := m.Inputs[:len(m.Inputs)-len(operands)+1]
	outer := make(map[string]string)
	for i, v := range m.Inputs[len(own):] {
		outer[v.Name] = operands[1+i].Of.(string)
	}
	switch x := operands[0].Of.(string); {
	case len(own) == 1 && own[0].Type == onnx.Float32:
		outer[own[0].Name] = x
	case x != w.input:
		return nil, errors.New("an ONNX file that takes several inputs or integers can be exported only as the first layer")
	default: // the exported model keeps the file's inputs
		w.inputs = own
		for _, v := range own {
			outer[v.Name] = v.Name
		}
	}
	if rows := own[0].Shape[0]; rows.Name == "" {
		w.rows = &rows
	}
	prefix := fmt.Sprintf("file_%d/", len(w.nodes))
	m = m.Renamed(func(name string) string {
		if name, ok := outer[name]; ok {
			return name
		}
		return prefix + name
	})
	if w.foreign == nil {
		w.foreign = make(map[string]bool)
	}
	for _, n := range m.Nodes {
		n.Name = prefix + n.Name
		w.nodes, w.foreign[n.Name] = append(w.nodes, n), true
	}
	for _, t := range m.Tensors {
		if t.Data == nil { // nil Data would mark it as a weight to be filled in
			t.Data = []byte{}
		}
		w.tensors = append(w.tensors, t)
	}
	w.sets = m.Sets
	return w.add("Cast", []string{m.Outputs[0].Name}, "", onnx.Attribute{Name: "to", Value: int64(onnx.Float32)}), nil
}

// adopt gives the exported model m the inputs, batch size and operator sets of the imported ONNX files that its
// network uses as layers.
func (w *writer) adopt(m *onnx.Model) error {
	if w.foreign == nil {
		return nil
	}
	if w.inputs != nil {
		takes := func(v onnx.Value) bool { return v.Name == Input }
		if !slices.ContainsFunc(w.inputs, takes) && slices.ContainsFunc(m.Nodes, func(n onnx.Node) bool { return slices.Contains(n.In, Input) }) {
			return errors.New("an ONNX file that takes several inputs or integers can be exported only if no other layer reads the input")
		}
		m.Inputs = w.inputs
	}
	if w.rows != nil {
		m.Inputs[0].Shape[0], m.Outputs[0].Shape[0] = *w.rows, *w.rows
	}
	m.Sets = w.sets
	for i := range m.Nodes {
		if n := &m.Nodes[i]; !w.foreign[n.Name] {
			if err := restate(m, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// since is the earliest operator set in which each operator has the semantics that this package relies on. The
// default is 13.
var since = map[string]int{
	"Add": 7, "Sub": 7, "Mul": 7, "Div": 7, "Pow": 7, "Gemm": 7, "MatMul": 7, "Conv": 7, "Relu": 7, "Tanh": 7, "Sigmoid": 7, "Sqrt": 7,
	"Exp": 7, "Log": 7, "Abs": 7, "Neg": 7, "Softplus": 7, "Identity": 7, "Cast": 7, "Reshape": 7, "Flatten": 7, "Transpose": 7, "Concat": 7,
	"Gather": 7, "GlobalAveragePool": 7, "MaxPool": 7, "AveragePool": 7, "BatchNormalization": 7, "ReduceSum": 7, "ReduceMean": 7,
	"ReduceMax": 7,
	"Erf":       9, "Slice": 10, "LayerNormalization": 17,
}

// restate rewrites a node exported from one of gorun's own layers so that it has the same meaning in m's operator
// set, which an imported ONNX file has determined.
func restate(m *onnx.Model, n *onnx.Node) error {
	set := m.Set("")
	first, ok := since[n.Op]
	switch {
	case n.Op == "Softmax" && n.Attribute("axis") == int64(-1):
		first = 11
	case !ok:
		first = 13
	}
	switch axes, _ := n.Attribute("axes").([]int64); {
	case set < first:
		return fmt.Errorf("a layer needs %s from operator set %d, but the network's ONNX file uses set %d: convert the file to a newer set", n.Op, first, set)
	case n.Op == "ReduceSum" && set < 13:
		list := m.Tensor(n.In[1])
		axes = make([]int64, list.Shape[0])
		if _, err := binary.Decode(list.Data, binary.LittleEndian, axes); err != nil {
			return err
		}
		m.Tensors = slices.DeleteFunc(m.Tensors, func(t onnx.Tensor) bool { return t.Name == n.In[1] })
		n.In, n.Attributes = n.In[:1], append(n.Attributes, onnx.Attribute{Name: "axes", Value: axes})
	case (n.Op == "ReduceMean" || n.Op == "ReduceMax") && set >= 18 && axes != nil:
		data, err := binary.Append(nil, binary.LittleEndian, axes)
		if err != nil {
			return err
		}
		m.Tensors = append(m.Tensors, onnx.Tensor{Name: n.Name + "_axes", Type: onnx.Int64, Shape: []int{len(axes)}, Data: data})
		n.In = append(n.In[:1:1], n.Name+"_axes")
		n.Attributes = slices.DeleteFunc(n.Attributes, func(a onnx.Attribute) bool { return a.Name == "axes" })
	}
	return nil
}
