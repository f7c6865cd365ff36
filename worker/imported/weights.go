package imported

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/translate"
)

// settings maps ONNX operators to the indices of their operands that are configuration or measured statistics.
// Those operands are not trained.
var settings = map[string][]int{
	"BatchNormalization": {3, 4}, "Resize": {1, 2}, "Upsample": {1}, "Clip": {1, 2}, "Pad": {2}, "Pow": {1}, "Dropout": {1},
	"Range": {0, 1, 2}, "OneHot": {1, 2}, "Sub": {1}, "Div": {1}, "Sin": {0}, "Cos": {0}, "Attention": {3}, "RotaryEmbedding": {1, 2},
	"RNN": {5}, "GRU": {5}, "LSTM": {5, 6}, "QuantizeLinear": {1}, "DequantizeLinear": {1},
	"QLinearConv": {1, 4, 6}, "QLinearMatMul": {1, 4, 6},
}

// layers lists the ONNX operators whose operands after the first are trainable weights, however small they are.
var layers = []string{
	"Gemm", "MatMul", "Conv", "ConvTranspose", "PRelu", "BatchNormalization", "InstanceNormalization", "GroupNormalization",
	"LayerNormalization", "RMSNormalization",
}

// moves lists the operators that only copy or rearrange the elements of their first operand.
var moves = []string{"Identity", "Cast", "Reshape", "Flatten", "Squeeze", "Unsqueeze", "Transpose", "Expand", "Tile", "Slice"}

// buffers lists the name suffixes of tensors that frameworks never train.
var buffers = []string{"inv_freq", "cos_cached", "sin_cached", "running_mean", "running_var", "masked_bias"}

// choose returns the names of the model's tensors to train. It applies o.Keep and o.Train, and classifies the other
// float32 tensors by their use, name and contents.
func (o Options) choose(m *onnx.Model) (map[string]bool, error) {
	var names []string
	for _, t := range m.Tensors {
		if t.Type == onnx.Float32 && len(t.Data) > 0 {
			names = append(names, t.Name)
		}
	}
	for _, pattern := range slices.Concat(o.Keep, o.Train) {
		if !slices.ContainsFunc(names, func(name string) bool { return matches([]string{pattern}, name) }) {
			return nil, fmt.Errorf("%q matches no float32 tensor: the first ones are %q", pattern, names[:min(len(names), 5)])
		}
	}
	setting, weight := roles(m)
	trained := make(map[string]bool)
	for _, t := range m.Tensors {
		switch {
		case t.Type != onnx.Float32 || len(t.Data) == 0 || matches(o.Keep, t.Name):
		case matches(o.Train, t.Name):
			trained[t.Name] = true
		case setting[t.Name] || slices.ContainsFunc(buffers, func(end string) bool { return strings.HasSuffix(t.Name, end) }):
		case weight[t.Name] || len(t.Data) > 4 && !mask(t):
			trained[t.Name] = true
		}
	}
	return trained, nil
}

// roles classifies a model's values by how nodes use them. It returns the names of those used as operator
// configuration or statistics (see settings), and of those used as layer weights.
func roles(m *onnx.Model) (setting, weight map[string]bool) {
	setting, weight = make(map[string]bool), make(map[string]bool)
	product := make(map[string]bool)
	for _, n := range m.Nodes {
		product[n.Out[0]] = n.Op == "MatMul"
	}
	for _, n := range slices.Backward(m.Nodes) {
		for i, in := range n.In {
			moved := i == 0 && slices.Contains(moves, n.Op)
			bias := n.Op == "Add" && len(n.In) == 2 && product[n.In[1-i]] && strings.HasSuffix(in, "bias")
			setting[in] = setting[in] || slices.Contains(settings[n.Op], i) || moved && setting[n.Out[0]]
			weight[in] = weight[in] || i > 0 && slices.Contains(layers, n.Op) || bias || moved && weight[n.Out[0]]
		}
	}
	return setting, weight
}

// mask reports whether a tensor looks like a mask: it is a mix of zeros and ones, or has infinite or very negative
// values.
func mask(t onnx.Tensor) bool {
	var zeros, ones int
	x := numbers(t)
	for _, v := range x {
		switch {
		case v <= -1e4 || math.IsInf(float64(v), 0):
			return true
		case v == 0:
			zeros++
		case v == 1:
			ones++
		}
	}
	return zeros > 0 && ones > 0 && zeros+ones == len(x)
}

// numbers decodes a float32 tensor.
func numbers(t onnx.Tensor) []float32 {
	x := make([]float32, len(t.Data)/4)
	_ = translate.Read(x, onnx.Float32, t.Data) // fails only for other types
	return x
}

// matches reports whether a pattern matches the named tensor or a layer that contains it.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		whole, _ := path.Match(pattern, name) // a bad pattern matches nothing
		within, _ := path.Match(pattern+".*", name)
		return whole || within
	})
}
