package engine

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// types maps ONNX element types to their names in requests.
var types = map[onnx.Type]serving.Type{
	onnx.Float16: serving.FP16, onnx.BFloat16: serving.BF16, onnx.Float32: serving.FP32, onnx.Float64: serving.FP64,
	onnx.Int8: serving.INT8, onnx.Int16: serving.INT16, onnx.Int32: serving.INT32, onnx.Int64: serving.INT64,
	onnx.Uint8: serving.UINT8, onnx.Uint16: serving.UINT16, onnx.Uint32: serving.UINT32, onnx.Uint64: serving.UINT64,
	onnx.Bool: serving.BOOL, onnx.String: serving.BYTES,
}

// declared returns the inputs of m, excluding those that are also initializers.
func declared(m *onnx.Model) (inputs []onnx.Value, err error) {
	for _, v := range m.Inputs {
		if m.Tensor(v.Name) != nil {
			continue
		}
		if v.Type == 0 {
			return nil, fmt.Errorf("input %s is a sequence or another non-tensor type: only tensors are supported", v.Name)
		}
		if _, ok := types[v.Type]; !ok {
			return nil, fmt.Errorf("input %s is %v, which is not supported", v.Name, v.Type)
		}
		inputs = append(inputs, v)
	}
	return inputs, nil
}

// Inputs returns the specs of the inputs that m declares.
func Inputs(m *onnx.Model) (specs []serving.Spec, err error) {
	inputs, err := declared(m)
	if err != nil {
		return nil, err
	}
	for _, v := range inputs {
		s, err := Spec(v)
		if err != nil {
			return nil, fmt.Errorf("input %w", err)
		}
		specs = append(specs, s)
	}
	return specs, nil
}

// Spec converts a model's declared input or output to a serving.Spec. Its first dimension must be the batch
// dimension, and no other dimension may be dynamic.
func Spec(v onnx.Value) (serving.Spec, error) {
	s := serving.Spec{Name: v.Name, Type: types[v.Type]}
	if s.Type == "" {
		return s, fmt.Errorf("%s is %v, which is not supported", v.Name, v.Type)
	}
	for i, d := range v.Shape {
		switch {
		case i == 0 && d.Name == "" && d.Size != 1:
			return s, fmt.Errorf("%s has a fixed batch size of %d: the first dimension must be dynamic", v.Name, d.Size)
		case i > 0 && d.Name != "":
			return s, fmt.Errorf("%s has the dynamic dimension %s: only the first (batch) dimension may be dynamic", v.Name, d.Name)
		}
		s.Shape = append(s.Shape, d.Size)
	}
	if len(s.Shape) == 0 {
		return s, fmt.Errorf("%s has no dimensions: it needs a batch dimension", v.Name)
	}
	s.Shape[0] = serving.Open
	return s, nil
}
