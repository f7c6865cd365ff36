package rowinput

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Product computes the first layer of an ONNX model directly on sparse rows. That layer is an affine map: column
// selection, imputation and scaling, followed by a matrix multiplication. The cost is proportional to the number of
// values that a row sets, not to the number of columns.
type Product struct {
	output  string
	place   []int // index in terms of each input column; -1 if the column is unused
	terms   []term
	weights []float32 // one row per term
	bias    []float64 // the result for a row of zeros
}

// A term is the preprocessing of one input column in a Product. It maps the column's value v to factor·v + offset,
// or to fill if v is missing.
type term struct {
	column               int
	factor, offset, fill float64
}

// wide is the minimum number of columns for which computing a model's first matrix multiplication on sparse rows
// (see Product) saves more time than it costs to set up.
const wide = 1 << 12

// Wide reports whether the model's rows are sparse and have enough columns to make [Reader.Split] worthwhile.
func (r *Reader) Wide() bool { return r.about.Table.Sparse && r.Width() >= wide }

// Split divides the model m in two. The first result is the model's leading affine layer, which can be computed on
// sparse rows. The second is the rest of the graph, which takes that layer's output as its input. Both results are
// nil if the model does not start with an affine layer.
func (r *Reader) Split(m *onnx.Model) (*Product, *onnx.Model) {
	p := &Product{terms: make([]term, r.Width())}
	for c := range p.terms {
		p.terms[c] = term{column: c, factor: 1, fill: math.NaN()}
	}
	x := r.input.Name
	for i, n := range m.Nodes {
		if len(n.In) == 0 || n.In[0] != x || len(n.Out) != 1 {
			break
		}
		x = n.Out[0]
		if n.Op != "Gemm" {
			if !p.fold(m, &n) {
				break
			}
			continue
		}
		p.output = x
		if !p.multiply(m, &n) || !p.index(r.Width()) {
			break
		}
		rest := *m
		rest.Inputs = []onnx.Value{{Name: x, Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: len(p.bias)}}}}
		rest.Nodes = m.Nodes[i+1:]
		rest.Tensors = slices.DeleteFunc(slices.Clone(m.Tensors), func(t onnx.Tensor) bool {
			return !slices.ContainsFunc(rest.Nodes, func(n onnx.Node) bool { return slices.Contains(n.Reads(), t.Name) })
		})
		if rest.Check() != nil { // the rest reads an intermediate value of the Product
			break
		}
		return p, &rest
	}
	return nil, nil
}

// constant returns input k of a node if it is a constant of the given type and number of dimensions, and nil
// otherwise.
func constant[T float32 | int64](m *onnx.Model, n *onnx.Node, k int, of onnx.Type, dimensions int) []T {
	if k >= len(n.In) {
		return nil
	}
	t := m.Tensor(n.In[k])
	if t == nil || t.Type != of || len(t.Shape) != dimensions {
		return nil
	}
	numbers := make([]T, len(t.Data)/of.Bytes())
	_, _ = binary.Decode(t.Data, binary.LittleEndian, numbers) // numbers is sized to fit the data
	return numbers
}

// fold merges n, a preprocessing node of the ONNX graph such as a Scaler or Imputer, into the scale, offset and
// missing-value replacement that p keeps for each column. It reports false unless the node treats each column
// independently.
func (p *Product) fold(m *onnx.Model, n *onnx.Node) bool {
	each := func(numbers any, do func(t *term, v float64)) bool {
		list, _ := numbers.([]float32)
		for j := range min(len(list), len(p.terms)) {
			do(&p.terms[j], float64(list[j]))
		}
		return len(list) == len(p.terms)
	}
	subtract := func(t *term, v float64) { t.offset, t.fill = t.offset-v, t.fill-v }
	switch n.Op {
	case "Identity", "Concat":
		return len(n.In) == 1
	case "Sub":
		return each(constant[float32](m, n, 1, onnx.Float32, 1), subtract)
	case "ai.onnx.ml.Scaler":
		return each(n.Attribute("offset"), subtract) &&
			each(n.Attribute("scale"), func(t *term, v float64) { t.factor, t.offset, t.fill = t.factor*v, t.offset*v, t.fill*v })
	case "ai.onnx.ml.Imputer":
		replaced, _ := n.Attribute("replaced_value_float").(float32)
		return replaced != replaced && each(n.Attribute("imputed_value_floats"), func(t *term, v float64) {
			if math.IsNaN(t.fill) {
				t.fill = v
			}
		})
	case "Gather":
		var chosen []term
		for _, j := range constant[int64](m, n, 1, onnx.Int64, 1) {
			if j < 0 || j >= int64(len(p.terms)) {
				return false
			}
			chosen = append(chosen, p.terms[j])
		}
		p.terms = chosen
		return chosen != nil && n.Attribute("axis") == int64(1)
	}
	return false
}

// multiply copies the weights and bias of the Gemm node n into the Product. It reports false unless they are
// constants of matching size and n has no attributes.
func (p *Product) multiply(m *onnx.Model, n *onnx.Node) bool {
	bias := constant[float32](m, n, 2, onnx.Float32, 1)
	p.weights = constant[float32](m, n, 1, onnx.Float32, 2)
	if len(n.Attributes) > 0 || len(bias) == 0 || len(p.weights) != len(p.terms)*len(bias) {
		return false
	}
	for _, b := range bias {
		p.bias = append(p.bias, float64(b))
	}
	for j, t := range p.terms {
		p.add(p.bias, j, t.offset)
	}
	return true
}

// index builds p.place, which maps each input column to its index in p.terms. It reports false if a column is used
// more than once.
func (p *Product) index(columns int) bool {
	p.place = slices.Repeat([]int{-1}, columns)
	for j, t := range p.terms {
		if p.place[t.column] >= 0 {
			return false
		}
		p.place[t.column] = j
	}
	return true
}

// add adds v times row j of the Product's weight matrix to sums.
func (p *Product) add(sums []float64, j int, v float64) {
	for k, w := range p.weights[j*len(sums):][:len(sums)] {
		sums[k] += v * float64(w)
	}
}

// Of applies the model's first layer, p, to the sparse rows [from, to) of b. The result is the input for the rest
// of the model (see [Reader.Split]).
func (p *Product) Of(b *Rows, from, to int) []serving.Tensor {
	t := serving.Tensor{Name: p.output, Type: serving.FP32, Shape: []int{to - from, len(p.bias)}}
	sums := make([]float64, len(p.bias))
	for i := from; i < to; i++ {
		copy(sums, p.bias)
		for _, e := range b.entries(i) {
			switch j := p.place[e.column]; {
			case j < 0:
			case e.value != e.value:
				p.add(sums, j, p.terms[j].fill-p.terms[j].offset)
			default:
				p.add(sums, j, p.terms[j].factor*float64(e.value))
			}
		}
		for _, sum := range sums {
			t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(float32(sum)))
		}
	}
	return []serving.Tensor{t}
}
