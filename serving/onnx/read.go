package onnx

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

// The range of operator set versions that Parse accepts.
const (
	Oldest = 7
	Newest = 29
)

// domain normalizes an ONNX operator set's domain name: the default domain, "ai.onnx", becomes "".
func domain(name string) string {
	if name == "ai.onnx" {
		return ""
	}
	return name
}

// Parse decodes a model and validates it with Check. The result does not share memory with file.
func Parse(file []byte) (*Model, error) {
	var p onnxpb.ModelProto
	if err := proto.Unmarshal(file, &p); err != nil {
		return nil, fmt.Errorf("not an ONNX model, or a truncated one (%w): export or download it again", err)
	}
	g := p.GetGraph()
	if g == nil {
		return nil, fmt.Errorf("not an ONNX model: it has no graph")
	}
	m := &Model{Name: g.GetName(), Producer: p.GetProducerName(), Version: p.GetProducerVersion()}
	for _, set := range p.GetOpsetImport() {
		s := Set{Domain: domain(set.GetDomain()), Version: int(set.GetVersion())}
		if s.Domain == "" && (s.Version < Oldest || s.Version > Newest) {
			return nil, fmt.Errorf("model %s uses operator set %d: %d to %d are supported", g.GetName(), s.Version, Oldest, Newest)
		}
		m.Sets = append(m.Sets, s)
	}
	if slices.Equal(m.Sets, []Set{{Version: OperatorSet}}) {
		m.Sets = nil
	}
	for _, pair := range p.GetMetadataProps() {
		m.Metadata = append(m.Metadata, Pair{pair.GetKey(), pair.GetValue()})
	}
	if err := m.readGraph(g); err != nil {
		return nil, fmt.Errorf("model %s: %w", m.Name, err)
	}
	if err := m.Check(); err != nil {
		return nil, fmt.Errorf("model %s: %w", m.Name, err)
	}
	return m, nil
}

// readGraph reads a graph's initializers, inputs, outputs and nodes into m.
func (m *Model) readGraph(g *onnxpb.GraphProto) error {
	for _, t := range g.GetInitializer() {
		tensor, err := readTensor(t)
		if err != nil {
			return err
		}
		m.Tensors = append(m.Tensors, tensor)
	}
	weights := make(map[string]bool, len(m.Tensors))
	for i := range m.Tensors {
		weights[m.Tensors[i].Name] = true
	}
	for _, v := range g.GetInput() {
		if !weights[v.GetName()] { // older exporters also declare weights as inputs
			m.Inputs = append(m.Inputs, m.readValue(v))
		}
	}
	for _, v := range g.GetOutput() {
		m.Outputs = append(m.Outputs, m.readValue(v))
	}
	for i, n := range g.GetNode() {
		node := Node{Op: n.GetOpType(), Name: n.GetName(), In: n.GetInput(), Out: n.GetOutput()}
		if d := domain(n.GetDomain()); d != "" {
			node.Op = d + "." + node.Op
		}
		if node.Name == "" {
			node.Name = fmt.Sprintf("node %d", i)
		}
		for _, a := range n.GetAttribute() {
			value, err := m.readAttribute(a)
			if err != nil {
				return fmt.Errorf("node %s (%s): %w", node.Name, node.Op, err)
			}
			node.Attributes = append(node.Attributes, Attribute{a.GetName(), value})
		}
		m.Nodes = append(m.Nodes, node)
	}
	return nil
}

func readTensor(t *onnxpb.TensorProto) (Tensor, error) {
	out := Tensor{Name: t.GetName(), Type: Type(t.GetDataType()), Shape: make([]int, len(t.GetDims()))}
	for i, d := range t.GetDims() {
		if d < 0 || d > maxElements {
			return out, fmt.Errorf("tensor %s has a dimension of %d", out.Name, d)
		}
		out.Shape[i] = int(d)
	}
	if t.GetDataLocation() != onnxpb.TensorProto_DEFAULT {
		return out, fmt.Errorf("tensor %s is stored in an external file: use gorun bundle add MODEL.onnx BUNDLE to embed it", out.Name)
	}
	switch {
	case out.Type == String:
		for _, s := range t.GetStringData() {
			out.Data = serving.AppendString(out.Data, string(s))
		}
	case t.RawData != nil:
		out.Data = t.RawData
	case len(t.GetFloatData()) > 0 && out.Type == Float32:
		out.Data = numeric.Encode(t.GetFloatData()...)
	case len(t.GetDoubleData()) > 0 && out.Type == Float64:
		out.Data = numeric.Encode(t.GetDoubleData()...)
	case len(t.GetInt64Data()) > 0 && out.Type == Int64:
		out.Data = numeric.Encode(t.GetInt64Data()...)
	case len(t.GetUint64Data()) > 0:
		for _, v := range t.GetUint64Data() {
			if out.Type.Bytes() == 8 {
				out.Data = binary.LittleEndian.AppendUint64(out.Data, v)
			} else {
				out.Data = binary.LittleEndian.AppendUint32(out.Data, uint32(v))
			}
		}
	case len(t.GetInt32Data()) > 0: // used for all narrow types, with one element per int32
		for _, v := range t.GetInt32Data() {
			switch out.Type.Bytes() {
			case 1:
				out.Data = append(out.Data, byte(v))
			case 2:
				out.Data = binary.LittleEndian.AppendUint16(out.Data, uint16(v))
			case 4:
				out.Data = binary.LittleEndian.AppendUint32(out.Data, uint32(v))
			}
		}
	}
	return out, out.check()
}

func (m *Model) readValue(v *onnxpb.ValueInfoProto) Value {
	if v.GetType().GetTensorType().GetShape() == nil {
		if m.declared == nil {
			m.declared = map[string]*onnxpb.TypeProto{}
		}
		m.declared[v.GetName()] = v.GetType()
	}
	out := Value{Name: v.GetName(), Type: Type(v.GetType().GetTensorType().GetElemType())}
	for _, d := range v.GetType().GetTensorType().GetShape().GetDim() {
		dim := Dim{Size: int(d.GetDimValue()), Name: d.GetDimParam()}
		if dim.Size <= 0 && dim.Name == "" {
			dim.Name = "?" // dynamic but unnamed
		}
		out.Shape = append(out.Shape, dim)
	}
	return out
}

func (m *Model) readAttribute(a *onnxpb.AttributeProto) (any, error) {
	switch a.GetType() {
	case onnxpb.AttributeProto_INT:
		return a.GetI(), nil
	case onnxpb.AttributeProto_FLOAT:
		return a.GetF(), nil
	case onnxpb.AttributeProto_STRING:
		return string(a.GetS()), nil
	case onnxpb.AttributeProto_INTS:
		return a.GetInts(), nil
	case onnxpb.AttributeProto_FLOATS:
		return a.GetFloats(), nil
	case onnxpb.AttributeProto_STRINGS:
		texts := make([]string, len(a.GetStrings()))
		for i, s := range a.GetStrings() {
			texts[i] = string(s)
		}
		return texts, nil
	case onnxpb.AttributeProto_GRAPH:
		inner := &Model{Name: a.GetG().GetName(), Sets: m.Sets}
		return inner, inner.readGraph(a.GetG())
	case onnxpb.AttributeProto_TENSOR:
		if a.GetT() == nil {
			return nil, fmt.Errorf("attribute %s is declared as a tensor but has no value", a.GetName())
		}
		return readTensor(a.GetT())
	}
	return nil, fmt.Errorf("attribute %s is of type %v, which is not supported", a.GetName(), a.GetType())
}
