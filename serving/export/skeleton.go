package export

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
)

// skeleton is a network's ONNX graph before its weights are filled in.
type skeleton struct {
	*onnx.Model
	writer *writer
	rows   int       // batch size that the graph was built for
	ports  []nn.Port // the network's inputs
}

// foreignInputs reports whether the exported model's inputs come from an imported ONNX file rather than from the
// network. This happens if the network's first layer is such a file, and the file takes anything other than a
// single float32 input.
func (d *skeleton) foreignInputs() bool { return d.writer.inputs != nil }

// outline converts network n to an ONNX graph without weight values, with a dynamic batch size. If the network's
// structure depends on the batch size, as with a loop over rows, the graph is built for one row, and servers run
// the model row by row.
func outline(n Source) (*skeleton, error) {
	d, err := anyRows(n)
	if errors.Is(err, errRows) {
		if d, err = describe(n, 1); err != nil {
			err = fmt.Errorf("%w, and it cannot be built for a single row: %w", errRows, err)
		}
	}
	if err == nil {
		err = errors.Join(d.writer.adopt(d.Model), d.nameWeights())
	}
	if err != nil {
		return nil, fmt.Errorf("export: %w", err)
	}
	return d, nil
}

// describe converts network n to an ONNX graph without weight values, for a fixed batch size of rows.
func describe(n Source, rows int) (*skeleton, error) {
	w := &writer{made: make(map[string]step), unknown: make(map[string]error)}
	built, err := n.Build(w, rows)
	if err != nil {
		return nil, err
	}
	inputs, outputs := built.Inputs, built.Outputs
	if outputs == nil {
		inputs, outputs = []nn.Port{{Value: built.Input}}, []nn.Port{{Value: built.Output}}
	}
	if len(inputs) == 0 {
		return nil, errors.New("the outputs depend on no input")
	}
	m, err := w.connect(inputs, outputs)
	if err != nil {
		return nil, err
	}
	for _, node := range slices.Backward(m.Nodes) {
		if why := w.unknown[node.Out[0]]; why != nil {
			return nil, why
		}
	}
	return &skeleton{Model: m, writer: w, rows: rows, ports: inputs}, nil
}

// connect assembles the recorded nodes into an ONNX graph with the given inputs and outputs. It gives these their
// public names and drops unused nodes.
func (w *writer) connect(inputs, outputs []nn.Port) (*onnx.Model, error) {
	m := &onnx.Model{}
	final, taken := make(map[string]string), make(map[string]bool)
	var clash error
	declare := func(internal, name string, s nn.Shape, t onnx.Type) onnx.Value {
		if taken[name] {
			clash = fmt.Errorf("two of the model's inputs and outputs are named %q: rename one", name)
		}
		taken[name], final[internal] = true, name
		v := onnx.Value{Name: internal, Type: t, Shape: []onnx.Dim{}}
		for _, size := range s {
			v.Shape = append(v.Shape, onnx.Dim{Size: size})
		}
		return v
	}
	for i, p := range inputs {
		name, read := numbered(Input, i), p.Of.(string)
		if len(inputs) > 1 {
			name = cmp.Or(p.Name, name)
		}
		if !p.Integer {
			m.Inputs = append(m.Inputs, declare(read, name, p.Shape, onnx.Float32))
			continue
		}
		m.Inputs = append(m.Inputs, declare(inputPrefix+read, name, p.Shape, onnx.Int64))
		final[read] = w.cast(inputPrefix+read, onnx.Float32)
		last := len(w.nodes) - 1
		w.nodes = slices.Concat(w.nodes[last:], w.nodes[:last])
	}
	for i, p := range outputs {
		result := w.apply("Identity", p.Of.(string))
		m.Outputs = append(m.Outputs, declare(result, cmp.Or(p.Name, numbered(Output, i)), p.Shape, onnx.Float32))
	}
	m.Nodes, m.Tensors = w.nodes, w.tensors
	return pruned(m.Renamed(func(name string) string { return cmp.Or(final[name], name) })), clash
}

// nameWeights removes weightPrefix from each weight's name, unless the result would clash with another name in the
// graph.
func (d *skeleton) nameWeights() error {
	taken := make(map[string]int)
	for _, v := range d.Inputs {
		taken[v.Name]++
	}
	for _, t := range d.Tensors {
		taken[t.Name]++
	}
	for _, n := range d.Nodes {
		for _, out := range n.Out {
			taken[out]++
		}
	}
	for _, v := range slices.Concat(d.Inputs, d.Outputs) {
		if taken[v.Name] > 1 && !d.foreignInputs() {
			return fmt.Errorf("the ONNX graph needs the name %q itself: rename that input or output", v.Name)
		}
	}
	d.Model = d.Renamed(func(name string) string {
		own, ok := strings.CutPrefix(name, weightPrefix)
		if ok && taken[own] == 0 && !strings.HasPrefix(own, preparedPrefix) {
			return own
		}
		return name
	})
	return nil
}

// numbered returns name if i is 0, and otherwise name with the suffix _i, such as output_2.
func numbered(name string, i int) string {
	if i == 0 {
		return name
	}
	return name + "_" + strconv.Itoa(i)
}

// pruned returns m without the nodes and tensors that no output needs.
func pruned(m *onnx.Model) *onnx.Model {
	var outputs []string
	for _, v := range m.Outputs {
		outputs = append(outputs, v.Name)
	}
	whole := *m
	whole.Nodes = slices.Clip(m.Nodes)
	sink := onnxbuild.Into(&whole.Nodes).Add("", inputPrefix, outputs) // a temporary node that reads all outputs
	part := whole.Until(onnx.Value{Name: sink})
	part.Nodes, part.Outputs = part.Nodes[:len(part.Nodes)-1], m.Outputs
	return part
}
