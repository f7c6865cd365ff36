package onnx

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

// The IR version and default operator set that Marshal writes.
const (
	IRVersion   = 8
	OperatorSet = 17
)

// Marshal encodes the model as an ONNX file. The encoding is deterministic.
func (m *Model) Marshal() ([]byte, error) {
	if err := m.Check(); err != nil {
		return nil, fmt.Errorf("model %s: %w", m.Name, err)
	}
	g, err := m.writeGraph()
	if err != nil {
		return nil, err
	}
	p := &onnxpb.ModelProto{
		IrVersion: proto.Int64(IRVersion), ProducerName: proto.String(m.Producer), ProducerVersion: proto.String(m.Version),
		Graph: g,
	}
	sets := m.Sets
	if sets == nil {
		sets = []Set{{Version: OperatorSet}}
	}
	for _, s := range sets {
		p.OpsetImport = append(p.OpsetImport, &onnxpb.OperatorSetIdProto{Domain: proto.String(s.Domain), Version: proto.Int64(int64(s.Version))})
	}
	for _, pair := range m.Metadata {
		p.MetadataProps = append(p.MetadataProps, &onnxpb.StringStringEntryProto{Key: proto.String(pair.Key), Value: proto.String(pair.Value)})
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(p)
}

func (m *Model) writeGraph() (*onnxpb.GraphProto, error) {
	g := &onnxpb.GraphProto{Name: proto.String(m.Name)}
	for _, t := range m.Tensors {
		g.Initializer = append(g.Initializer, writeTensor(t))
	}
	for _, v := range m.Inputs {
		g.Input = append(g.Input, m.writeValue(v))
	}
	for _, v := range m.Outputs {
		g.Output = append(g.Output, m.writeValue(v))
	}
	for _, n := range m.Nodes {
		node := &onnxpb.NodeProto{Input: n.In, Output: n.Out, Name: proto.String(n.Name), OpType: proto.String(n.Op)}
		if i := strings.LastIndex(n.Op, "."); i >= 0 {
			node.Domain, node.OpType = proto.String(n.Op[:i]), proto.String(n.Op[i+1:])
		}
		for _, a := range n.Attributes {
			attribute, err := writeAttribute(a)
			if err != nil {
				return nil, fmt.Errorf("node %s (%s): %w", n.Name, n.Op, err)
			}
			node.Attribute = append(node.Attribute, attribute)
		}
		g.Node = append(g.Node, node)
	}
	return g, nil
}

func writeTensor(t Tensor) *onnxpb.TensorProto {
	dims := make([]int64, len(t.Shape))
	for i, d := range t.Shape {
		dims[i] = int64(d)
	}
	p := &onnxpb.TensorProto{Name: proto.String(t.Name), Dims: dims, DataType: proto.Int32(int32(t.Type))}
	if t.Type != String {
		p.RawData = t.Data
		return p
	}
	texts, _ := serving.Strings(t.Data) // Check has validated them
	for _, s := range texts {
		p.StringData = append(p.StringData, []byte(s))
	}
	return p
}

func (m *Model) writeValue(v Value) *onnxpb.ValueInfoProto {
	if t, ok := m.declared[v.Name]; ok && v.Shape == nil && v.Type == Type(t.GetTensorType().GetElemType()) {
		return &onnxpb.ValueInfoProto{Name: proto.String(v.Name), Type: t}
	}
	shape := &onnxpb.TensorShapeProto{}
	for _, d := range v.Shape {
		dim := &onnxpb.TensorShapeProto_Dimension{Value: &onnxpb.TensorShapeProto_Dimension_DimValue{DimValue: int64(d.Size)}}
		if d.Name == "?" { // dimensions of one name must be equal
			dim.Value = nil
		} else if d.Name != "" {
			dim.Value = &onnxpb.TensorShapeProto_Dimension_DimParam{DimParam: d.Name}
		}
		shape.Dim = append(shape.Dim, dim)
	}
	return &onnxpb.ValueInfoProto{Name: proto.String(v.Name), Type: &onnxpb.TypeProto{Value: &onnxpb.TypeProto_TensorType{
		TensorType: &onnxpb.TypeProto_Tensor{ElemType: proto.Int32(int32(v.Type)), Shape: shape},
	}}}
}

func writeAttribute(a Attribute) (*onnxpb.AttributeProto, error) {
	p := &onnxpb.AttributeProto{Name: proto.String(a.Name)}
	kind := onnxpb.AttributeProto_UNDEFINED
	switch v := a.Value.(type) {
	case int64:
		p.I, kind = proto.Int64(v), onnxpb.AttributeProto_INT
	case float32:
		p.F, kind = proto.Float32(v), onnxpb.AttributeProto_FLOAT
	case string:
		p.S, kind = []byte(v), onnxpb.AttributeProto_STRING
	case []int64:
		p.Ints, kind = v, onnxpb.AttributeProto_INTS
	case []float32:
		p.Floats, kind = v, onnxpb.AttributeProto_FLOATS
	case []string:
		for _, s := range v {
			p.Strings = append(p.Strings, []byte(s))
		}
		kind = onnxpb.AttributeProto_STRINGS
	case *Model:
		var err error
		if p.G, err = v.writeGraph(); err != nil {
			return nil, err
		}
		kind = onnxpb.AttributeProto_GRAPH
	case Tensor:
		p.T, kind = writeTensor(v), onnxpb.AttributeProto_TENSOR
	default:
		return nil, fmt.Errorf("attribute %s is a %T: want int64, float32, string, []int64, []float32, []string, Tensor or *Model", a.Name, a.Value)
	}
	p.Type = kind.Enum()
	return p, nil
}
