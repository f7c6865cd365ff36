package export

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/op"
)

// scaled is implemented by Samples that record how their raw values were scaled, such as *data.Set.
type scaled interface {
	Scalings(column int) []data.Scaling
}

// scalings returns the normalization steps that were applied to the raw values of model input i for training. They
// come from t.Samples or, failing that and only for the first input, from t.Preprocessing.
func (t *Trained) scalings(d *skeleton, i int) []data.Scaling {
	if s, ok := t.Samples.(scaled); ok && d.ports[i].Column < len(t.Samples.Widths()) {
		if list := s.Scalings(d.ports[i].Column); list != nil {
			return list
		}
	}
	if p := t.Preprocessing; i == 0 && p != nil && p.Divide != 0 {
		return []data.Scaling{{Means: []float32{0}, Deviations: []float32{p.Divide}}}
	}
	return nil
}

// prepare builds the training data's normalization into the ONNX graph d, so that the exported model takes raw
// values. It returns the bundle's Preprocessing, which records this along with the column names of t.Samples.
func (t *Trained) prepare(d *skeleton) (*bundle.Preprocessing, error) {
	var columns []string
	if s, ok := t.Samples.(interface{ Names(column int) []string }); ok && len(d.ports) == 1 {
		if at := d.ports[0].Column; at < len(t.Samples.Widths()) {
			columns = s.Names(at)
		}
	}
	inModel := false
	for i := range d.ports {
		steps := t.scalings(d, i)
		switch {
		case len(steps) == 0:
			continue
		case d.foreignInputs():
			return nil, errors.New("export: the samples are scaled, and the ONNX file in the network " +
				"takes several inputs or integers: scale them in the file")
		case d.ports[i].Integer:
			return nil, fmt.Errorf("export: input %s takes integers, but its samples are scaled: declare it as float32",
				d.Inputs[i].Name)
		}
		if err := scale(d.Model, i, steps); err != nil {
			return nil, err
		}
		inModel = true
	}
	if !inModel && columns == nil {
		return t.Preprocessing, nil
	}
	p := bundle.Preprocessing{}
	if t.Preprocessing != nil {
		p = *t.Preprocessing
	}
	if p.Columns == nil {
		p.Columns = columns
	}
	p.InModel = p.InModel || inModel
	return &p, nil
}

// preparedPrefix is the name prefix of the ONNX values that the function scale adds to normalize an input.
const preparedPrefix = "prepared"

// scale builds input normalization into m. It inserts Sub and Div nodes for the scaling steps between the given
// input and the nodes that read it.
func scale(m *onnx.Model, input int, steps []data.Scaling) error {
	row := op.Shape{}
	for _, d := range m.Inputs[input].Shape[1:] {
		row = append(row, d.Size)
	}
	from, prepared := m.Inputs[input].Name, preparedPrefix
	if input > 0 {
		prepared += strconv.Itoa(input)
	}
	for i := range m.Nodes {
		for k, in := range m.Nodes[i].In {
			if in == from {
				m.Nodes[i].In = slices.Clone(m.Nodes[i].In)
				m.Nodes[i].In[k] = prepared
			}
		}
	}
	var nodes []onnx.Node
	add := func(operator string, by []float32) error {
		w, err := perChannel(row, by)
		if err != nil {
			return err
		}
		w.Name = fmt.Sprintf("%s_%d", prepared, len(nodes))
		m.Tensors = append(m.Tensors, w)
		from = onnxbuild.Into(&nodes).Add(operator, w.Name+"_"+operator, []string{from, w.Name})
		return nil
	}
	for _, s := range steps {
		if slices.ContainsFunc(s.Means, func(mean float32) bool { return mean != 0 }) {
			if err := add("Sub", s.Means); err != nil {
				return err
			}
		}
		if err := add("Div", s.Deviations); err != nil {
			return err
		}
	}
	nodes[len(nodes)-1].Out[0] = prepared
	m.Nodes = append(nodes, m.Nodes...)
	return nil
}

// perChannel converts per-channel means or standard deviations, given in the second argument, to an ONNX constant.
// A single value becomes a scalar. With several values, the constant has the shape of one input row in
// channels-first order, and each value is repeated over its channel.
func perChannel(row op.Shape, by []float32) (onnx.Tensor, error) {
	if len(by) == 1 {
		return onnx.Tensor{Type: onnx.Float32, Shape: []int{}, Data: floats(by)}, nil
	}
	size := row.Size()
	if size%len(by) != 0 {
		return onnx.Tensor{}, fmt.Errorf("export: %d scales for rows of %d elements", len(by), size)
	}
	all := make([]float32, size)
	for i := range all {
		all[i] = by[i/(size/len(by))]
	}
	return onnx.Tensor{Type: onnx.Float32, Shape: row, Data: floats(all)}, nil
}

// raw converts a scaled sample row back to its raw values in place, by undoing the scaling steps.
func raw(row []float32, steps []data.Scaling) {
	for _, s := range slices.Backward(steps) {
		each := len(row) / len(s.Means)
		for i, v := range row {
			row[i] = v*s.Deviations[i/each] + s.Means[i/each]
		}
	}
}
