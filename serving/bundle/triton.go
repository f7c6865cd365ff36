package bundle

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// maxBatchRows is the largest batch that Triton's dynamic batcher may form.
const maxBatchRows = 256

var tritonTypes = map[onnx.Type]string{
	onnx.Float32: "TYPE_FP32", onnx.Float16: "TYPE_FP16", onnx.Float64: "TYPE_FP64", onnx.BFloat16: "TYPE_BF16",
	onnx.Int8: "TYPE_INT8", onnx.Int16: "TYPE_INT16", onnx.Int32: "TYPE_INT32", onnx.Int64: "TYPE_INT64",
	onnx.Uint8: "TYPE_UINT8", onnx.Uint16: "TYPE_UINT16", onnx.Uint32: "TYPE_UINT32", onnx.Uint64: "TYPE_UINT64",
	onnx.Bool: "TYPE_BOOL", onnx.String: "TYPE_STRING",
}

// tritonConfig returns a ModelConfig in text format (https://github.com/triton-inference-server/common,
// model_config.proto). If all tensors have a dynamic batch dimension, it sets max_batch_size and gives the shapes
// of one row. If the model leaves any shape undeclared, it omits the tensors and lets Triton infer them.
func tritonConfig(name string, m *onnx.Model) string {
	var b strings.Builder
	fmt.Fprintf(&b, "name: %q\nbackend: \"onnxruntime\"\nversion_policy { all { } }\n", name)
	all := slices.Concat(m.Inputs, m.Outputs)
	if slices.ContainsFunc(all, func(v onnx.Value) bool { return len(v.Shape) == 0 }) {
		return b.String()
	}
	batched := !slices.ContainsFunc(all, func(v onnx.Value) bool { return v.Shape[0].Name == "" })
	if batched {
		fmt.Fprintf(&b, "max_batch_size: %d\ndynamic_batching { }\n", maxBatchRows)
	}
	tensors := func(kind string, values []onnx.Value) {
		for _, v := range values {
			shape := v.Shape
			if batched {
				shape = rowShape(v)
			}
			fmt.Fprintf(&b, "%s { name: %q data_type: %s %s }\n", kind, v.Name, tritonTypes[v.Type], tritonShape(shape))
		}
	}
	tensors("input", m.Inputs)
	tensors("output", m.Outputs)
	return b.String()
}

// tritonShape formats a shape, with -1 for dynamic dimensions. Triton requires at least one dimension, so a scalar
// per row is declared as [1] and reshaped for the model.
func tritonShape(shape []onnx.Dim) string {
	if len(shape) == 0 {
		return "dims: [ 1 ] reshape { shape: [ ] }"
	}
	dims := make([]string, len(shape))
	for i, d := range shape {
		dims[i] = strconv.Itoa(d.Size)
		if d.Name != "" {
			dims[i] = "-1"
		}
	}
	return "dims: [ " + strings.Join(dims, ", ") + " ]"
}
