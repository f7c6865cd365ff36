package export

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/op"
)

// scaled is Samples that know how raw numbers became theirs, as *data.Set does.
type scaled interface {
	Scalings(column int) []data.Scaling
}

// scalings are what raw numbers go through before the network: what the samples say, or else the
// Preprocessing.
func (t *Trained) scalings() []data.Scaling {
	if s, ok := t.Samples.(scaled); ok {
		if list := s.Scalings(0); list != nil {
			return list
		}
	}
	if p := t.Preprocessing; p != nil && p.Divide != 0 {
		return []data.Scaling{{Means: []float32{0}, Deviations: []float32{p.Divide}}}
	}
	return nil
}

// prepare puts the scalings in front of the network, so that the model takes raw numbers. It says so in
// what it returns, and how the columns of the samples are called.
func (t *Trained) prepare(m *onnx.Model) (*bundle.Preprocessing, error) {
	steps := t.scalings()
	var columns []string
	if s, ok := t.Samples.(interface{ Names(column int) []string }); ok {
		columns = s.Names(0)
	}
	if len(steps) == 0 && columns == nil {
		return t.Preprocessing, nil
	}
	p := bundle.Preprocessing{}
	if t.Preprocessing != nil {
		p = *t.Preprocessing
	}
	if p.Columns == nil {
		p.Columns = columns
	}
	if len(steps) == 0 {
		return &p, nil
	}
	if !plain(m) {
		return nil, errors.New("export: the samples are scaled, and the ONNX file in the network takes several inputs or whole numbers: scale them in the file")
	}
	p.InModel = true
	row := op.Shape{}
	for _, d := range m.Inputs[0].Shape[1:] {
		row = append(row, d.Size)
	}
	const prepared = "prepared"
	for i := range m.Nodes {
		for k, in := range m.Nodes[i].In {
			if in == Input {
				m.Nodes[i].In = slices.Clone(m.Nodes[i].In)
				m.Nodes[i].In[k] = prepared
			}
		}
	}
	var nodes []onnx.Node
	from := Input
	add := func(operator string, by []float32) error {
		w, err := perChannel(row, by)
		if err != nil {
			return err
		}
		w.Name = fmt.Sprintf("%s_%d", prepared, len(nodes))
		m.Tensors = append(m.Tensors, w)
		out := w.Name + "_" + operator
		nodes = append(nodes, onnx.Node{Op: operator, Name: out, In: []string{from, w.Name}, Out: []string{out}})
		from = out
		return nil
	}
	for _, s := range steps {
		if slices.ContainsFunc(s.Means, func(mean float32) bool { return mean != 0 }) {
			if err := add("Sub", s.Means); err != nil {
				return nil, err
			}
		}
		if err := add("Div", s.Deviations); err != nil {
			return nil, err
		}
	}
	nodes[len(nodes)-1].Out[0] = prepared
	m.Nodes = append(nodes, m.Nodes...)
	return &p, nil
}

// plain reports whether m takes the network's input, and not those of an ONNX file in it.
func plain(m *onnx.Model) bool { return len(m.Inputs) == 1 && m.Inputs[0].Type == onnx.Float32 }

// perChannel is one number, or as many as a row has, where each holds for an equal part.
func perChannel(row op.Shape, by []float32) (onnx.Tensor, error) {
	if len(by) == 1 {
		return onnx.Tensor{Type: onnx.Float32, Shape: []int{}, Data: floats(by)}, nil
	}
	size := row.Size()
	if size%len(by) != 0 {
		return onnx.Tensor{}, fmt.Errorf("export: %d scales for rows of %d numbers", len(by), size)
	}
	all := make([]float32, size)
	for i := range all {
		all[i] = by[i/(size/len(by))]
	}
	return onnx.Tensor{Type: onnx.Float32, Shape: row, Data: floats(all)}, nil
}

// raw undoes the scalings of a sample.
func raw(row []float32, steps []data.Scaling) {
	for _, s := range slices.Backward(steps) {
		each := len(row) / len(s.Means)
		for i, v := range row {
			row[i] = v*s.Deviations[i/each] + s.Means[i/each]
		}
	}
}
