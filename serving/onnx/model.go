// Package onnx reads and writes models in the Open Neural Network Exchange (ONNX) format: graphs of operators over
// dense tensors. It writes IR version 8 and, by default, operator set 17. Start with [Parse] and [Model.Marshal].
package onnx

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
)

// A Model is an ONNX graph with its metadata.
type Model struct {
	Name     string
	Producer string
	Version  string // the producer's version
	Metadata []Pair
	Sets     []Set // operator sets; nil means the default domain at OperatorSet
	Inputs   []Value
	Outputs  []Value
	Nodes    []Node // in topological order
	Tensors  []Tensor

	declared map[string]*onnxpb.TypeProto // parsed types that a Value cannot express: sequences, maps, unknown ranks
}

// A Set identifies an operator set by domain and version. The default ONNX domain is "".
type Set struct {
	Domain  string
	Version int
}

// Set returns the version of a domain's operator set that the model uses, or OperatorSet if the model does not
// specify one.
func (m *Model) Set(domain string) int {
	for _, s := range m.Sets {
		if s.Domain == domain {
			return s.Version
		}
	}
	return OperatorSet
}

// A Pair is a key and value in a model's metadata.
type Pair struct{ Key, Value string }

// A Value declares the name, element type and shape of a graph input or output.
type Value struct {
	Name  string
	Type  Type
	Shape []Dim
}

// A Dim is one dimension of a shape. It has a Size if it is fixed, or a Name if it is dynamic, like a batch
// dimension.
type Dim struct {
	Size int
	Name string
}

// A Node applies an operator. Operators outside the default domain are prefixed with their domain.
type Node struct {
	Op         string // for example, Gemm, Conv or ai.onnx.ml.Scaler
	Name       string
	In         []string // an omitted optional input is ""
	Out        []string
	Attributes []Attribute
}

// An Attribute is a named int64, float32, string, []int64, []float32, []string, Tensor or *Model. A *Model is a
// subgraph, which may read values of the enclosing graph.
type Attribute struct {
	Name  string
	Value any
}

// A Tensor is a constant, such as a weight. Data is little-endian and in row-major order. Each string is prefixed
// with a 4-byte length, as in the Open Inference Protocol.
type Tensor struct {
	Name  string
	Type  Type
	Shape []int
	Data  []byte
}

// A Type is a tensor's element type, with ONNX's numbering.
type Type int32

// The supported element types.
const (
	Float32  Type = 1
	Uint8    Type = 2
	Int8     Type = 3
	Uint16   Type = 4
	Int16    Type = 5
	Int32    Type = 6
	Int64    Type = 7
	String   Type = 8
	Bool     Type = 9
	Float16  Type = 10
	Float64  Type = 11
	Uint32   Type = 12
	Uint64   Type = 13
	BFloat16 Type = 16
)

var types = map[Type]struct {
	name  string
	bytes int
}{
	Float32: {"float32", 4}, Uint8: {"uint8", 1}, Int8: {"int8", 1}, Uint16: {"uint16", 2}, Int16: {"int16", 2},
	Int32: {"int32", 4}, Int64: {"int64", 8}, String: {"string", 0}, Bool: {"bool", 1}, Float16: {"float16", 2},
	Float64: {"float64", 8}, Uint32: {"uint32", 4}, Uint64: {"uint64", 8}, BFloat16: {"bfloat16", 2},
}

// String returns the type's conventional name, such as "float32".
func (t Type) String() string {
	if known, ok := types[t]; ok {
		return known.name
	}
	return fmt.Sprintf("type %d", int32(t))
}

// Bytes returns the size of one element, or 0 for strings and unknown types.
func (t Type) Bytes() int { return types[t].bytes }

// Elements returns the number of elements in a shape. It returns an error if a dimension is negative or the product
// is too large.
func Elements(shape []int) (int, error) {
	n := 1
	for _, d := range shape {
		if d < 0 {
			return 0, fmt.Errorf("shape %v has a negative dimension", shape)
		}
		if d != 0 && n > maxElements/d {
			return 0, fmt.Errorf("shape %v has more than %d elements", shape, maxElements)
		}
		n *= d
	}
	return n, nil
}

// maxElements limits tensor sizes so that byte counts cannot overflow.
const maxElements = 1 << 40

// Attribute returns the value of the named attribute, or nil.
func (n *Node) Attribute(name string) any {
	for _, a := range n.Attributes {
		if a.Name == name {
			return a.Value
		}
	}
	return nil
}

// Check validates the graph. It returns an error if a name is used before it is defined or is defined twice, or if
// a tensor's data does not match its shape.
func (m *Model) Check() error {
	if len(m.Outputs) == 0 {
		return errors.New("the graph has no output")
	}
	made := make(map[string]bool)
	declare := func(what, name string) error {
		if name == "" {
			return fmt.Errorf("%s has no name", what)
		}
		if made[name] {
			return fmt.Errorf("%s %s: the name is taken", what, name)
		}
		made[name] = true
		return nil
	}
	for i := range m.Tensors {
		if err := errors.Join(declare("tensor", m.Tensors[i].Name), m.Tensors[i].check()); err != nil {
			return err
		}
	}
	for _, v := range m.Inputs {
		if made[v.Name] { // a weight may be declared as an input too
			continue
		}
		if err := declare("input", v.Name); err != nil {
			return err
		}
	}
	for _, n := range m.Nodes {
		if len(n.Out) == 0 {
			return fmt.Errorf("node %s (%s) has no outputs", n.Name, n.Op)
		}
		for _, in := range n.In {
			if in != "" && !made[in] {
				return fmt.Errorf("node %s (%s) needs %s, which no earlier node produces", n.Name, n.Op, in)
			}
		}
		for _, out := range n.Out {
			if out == "" {
				continue
			}
			if err := declare("result", out); err != nil {
				return fmt.Errorf("node %s (%s): %w", n.Name, n.Op, err)
			}
		}
	}
	for _, v := range m.Outputs {
		if !made[v.Name] {
			return fmt.Errorf("no node produces the output %s", v.Name)
		}
	}
	return nil
}

func (t *Tensor) check() error {
	size := t.Type.Bytes()
	if t.Type == String {
		texts, err := serving.Strings(t.Data)
		if n, bad := Elements(t.Shape); err != nil || bad != nil || n != len(texts) {
			return fmt.Errorf("tensor %s: %d strings for the shape %v: %w", t.Name, len(texts), t.Shape, errors.Join(err, bad))
		}
		return nil
	}
	if size == 0 {
		return fmt.Errorf("tensor %s is of %v, which is not supported", t.Name, t.Type)
	}
	n, err := Elements(t.Shape)
	if err != nil {
		return fmt.Errorf("tensor %s: %w", t.Name, err)
	}
	if len(t.Data) != n*size {
		return fmt.Errorf("tensor %s: %d bytes for %v of %v, want %d", t.Name, len(t.Data), t.Type, t.Shape, n*size)
	}
	return nil
}

// Tensor returns the named constant, or nil.
func (m *Model) Tensor(name string) *Tensor {
	i := slices.IndexFunc(m.Tensors, func(t Tensor) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &m.Tensors[i]
}
