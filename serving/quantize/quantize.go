// Package quantize (implementation detail) performs post-training quantization of ONNX models, to 16-bit weights or to
// 8-bit matrix multiplications and convolutions. The quantized variants run on the same runtimes as the original. Start
// with [Apply] or [Request.Make].
package quantize

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Kind is a quantization method.
type Kind string

// The quantization methods.
const (
	// Float16 stores weights in 16 bits and computes in 32.
	Float16 Kind = "float16"
	// Dynamic uses 8-bit weights and quantizes inputs to 8 bits at run time, using each batch's own range. A row's
	// output therefore depends slightly on the other rows in its batch.
	Dynamic Kind = "int8"
	// Static is like Dynamic but uses input ranges calibrated in advance on samples.
	Static Kind = "int8-static"
)

// Kinds returns all quantization methods.
func Kinds() []Kind { return []Kind{Float16, Dynamic, Static} }

// Parse returns the Kind with the given name.
func Parse(name string) (Kind, error) {
	if slices.Contains(Kinds(), Kind(name)) {
		return Kind(name), nil
	}
	var names []string
	for _, k := range Kinds() {
		names = append(names, string(k))
	}
	return "", fmt.Errorf("%q is not a quantization method: want one of %s", name, strings.Join(names, ", "))
}

// Apply returns a quantized variant of m, without modifying m. Static requires batches of calibration samples.
func Apply(k Kind, m *onnx.Model, samples [][]serving.Tensor) (*onnx.Model, error) {
	e := &editor{from: m, to: new(*m)}
	e.to.Nodes, e.to.Tensors, e.to.Sets = nil, nil, slices.Clone(m.Sets)
	if i := slices.IndexFunc(m.Sets, func(s onnx.Set) bool { return s.Domain == "" }); i >= 0 {
		e.to.Sets[i].Version = max(m.Sets[i].Version, leastOperatorSet[k])
	}
	switch k {
	case Float16:
		e.float16()
	case Dynamic:
		e.dynamic()
	case Static:
		ranges, err := calibrate(m, samples)
		if err != nil {
			return nil, err
		}
		e.static(ranges)
	}
	if e.changed == 0 {
		return nil, fmt.Errorf("the model has nothing that %s makes smaller: "+
			"no float32 weights of %d or more elements in matrix multiplications or convolutions", k, minElements)
	}
	return e.to, e.to.Check()
}

// leastOperatorSet holds the first operator set that has the operators that a method inserts.
var leastOperatorSet = map[Kind]int{Dynamic: 11, Static: 13}

// minElements is the minimum number of elements in a weight tensor for it to be quantized.
const minElements = 64

// editor builds a quantized copy of an ONNX model, node by node.
type editor struct {
	from, to *onnx.Model
	changed  int
}

// copyUsedTensors copies the original tensors that the new nodes still use.
func (e *editor) copyUsedTensors() {
	made := make(map[string]bool)
	for _, n := range e.to.Nodes {
		for _, out := range n.Out {
			made[out] = true
		}
	}
	for _, t := range e.from.Tensors {
		used := func(n onnx.Node) bool { return slices.Contains(n.In, t.Name) }
		if !made[t.Name] && slices.ContainsFunc(e.to.Nodes, used) {
			e.to.Tensors = append(e.to.Tensors, t)
		}
	}
}

// node appends an ONNX node to the quantized model and returns the name of its result, which is derived from the
// name of the original node n.
func (e *editor) node(n *onnx.Node, operator string, in []string, attributes ...onnx.Attribute) string {
	name := func(op string, index int) string { return fmt.Sprintf("%s_%s_%d", n.Name, op, index) }
	return onnxbuild.Into(&e.to.Nodes).NamedBy(name).Add(operator, "", in, attributes...)
}

// tensor adds the constant t to the quantized model, unless it is already there, and returns its name.
func (e *editor) tensor(t onnx.Tensor) string {
	if e.to.Tensor(t.Name) == nil {
		e.to.Tensors = append(e.to.Tensors, t)
	}
	return t.Name
}

// product describes a matrix multiplication or convolution by a constant weight, which can be quantized to 8 bits.
type product struct {
	weight *onnx.Tensor
	axis   int  // the weight's output axis
	conv   bool // a convolution rather than a matrix multiplication
}

// productOf reports whether node n is a matrix multiplication or convolution by a constant weight that can be
// quantized to 8 bits. If so, p describes it.
func (e *editor) productOf(n *onnx.Node) (p product, ok bool) {
	if len(n.In) < 2 {
		return p, false
	}
	p.weight = e.from.Tensor(n.In[1])
	if p.weight == nil || p.weight.Type != onnx.Float32 || len(p.weight.Data)/4 < minElements {
		return p, false
	}
	switch n.Op {
	case "Conv":
		p.conv = true
		return p, len(p.weight.Shape) == 4
	case "MatMul":
		p.axis = 1
		return p, len(p.weight.Shape) == 2
	case "Gemm":
		p.axis = 1
		plain := true
		for _, a := range n.Attributes {
			switch v := a.Value.(type) {
			case int64:
				plain = plain && v == 0 // skip transposed operands, which gorun doesn't export
			case float32:
				plain = plain && v == 1
			}
		}
		return p, plain && len(p.weight.Shape) == 2
	}
	return p, false
}
