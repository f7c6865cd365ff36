package export

import (
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// writeSequenceOp returns the function that exports o to ONNX if o is a transformer operator, such as attention or
// LayerNorm. Otherwise it reports false.
func writeSequenceOp(o op.Op) (write, bool) {
	node := func(operator string, attributes ...onnx.Attribute) (write, bool) {
		return func(w *writer, in []string, _ []nn.Value) string { return w.add(operator, in, "", attributes...) }, true
	}
	switch o := o.(type) {
	case op.Tanh:
		return node("Tanh")
	case op.Sigmoid:
		return node("Sigmoid")
	case op.SiLU:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.add("Mul", []string{in[0], w.add("Sigmoid", in, "")}, "")
		}, true
	case op.GELU:
		return gelu(o), true
	case op.Add:
		return node("Add")
	case op.Mul:
		return node("Mul")
	case op.Scale:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.add("Mul", []string{in[0], w.number(o.By)}, "")
		}, true
	case op.Softmax:
		return node("Softmax", onnx.Attribute{Name: "axis", Value: int64(-1)})
	case op.LayerNorm:
		return node("LayerNormalization", onnx.Attribute{Name: "axis", Value: int64(-1)}, onnx.Attribute{Name: "epsilon", Value: eps(o.Eps)})
	case op.RMSNorm:
		return rmsNorm(o), true
	case op.Dropout:
		return func(_ *writer, in []string, _ []nn.Value) string { return in[0] }, true // the identity at inference
	case op.Embedding:
		return func(w *writer, in []string, _ []nn.Value) string {
			ids := w.add("Cast", in[1:], "", onnx.Attribute{Name: "to", Value: int64(onnx.Int64)})
			return w.add("Gather", []string{in[0], ids}, "")
		}, true
	case op.Attention:
		return attention(o), true
	case op.Rotary:
		return rotary(o), true
	case op.SumBefore:
		return sumBefore(o), true
	}
	return nil, false
}

func eps(v float32) float32 {
	if v == 0 {
		return 1e-5
	}
	return v
}

// gelu exports GELU as the ONNX nodes for x/2·(1 + erf(x/√2)), or for its approximation x/2·(1 + tanh(√(2/π)·(x +
// 0.044715·x³))).
func gelu(o op.GELU) write {
	return func(w *writer, in []string, _ []nn.Value) string {
		x := in[0]
		mul := func(a, b string) string { return w.add("Mul", []string{a, b}, "") }
		inner := ""
		if o.Tanh {
			cube := mul(mul(mul(x, x), x), w.number(0.044715))
			inner = w.add("Tanh", []string{mul(w.add("Add", []string{x, cube}, ""), w.number(float32(math.Sqrt(2/math.Pi))))}, "")
		} else {
			inner = w.add("Erf", []string{mul(x, w.number(float32(math.Sqrt2/2)))}, "")
		}
		return mul(mul(x, w.number(0.5)), w.add("Add", []string{inner, w.number(1)}, ""))
	}
}

func rmsNorm(o op.RMSNorm) write {
	return func(w *writer, in []string, _ []nn.Value) string {
		square := w.add("Mul", []string{in[0], in[0]}, "")
		mean := w.add("ReduceMean", []string{square}, "", onnx.Attribute{Name: "axes", Value: []int64{-1}})
		rate := w.add("Sqrt", []string{w.add("Add", []string{mean, w.number(eps(o.Eps))}, "")}, "")
		return w.add("Mul", []string{w.add("Div", []string{in[0], rate}, ""), in[1]}, "")
	}
}

func sumBefore(o op.SumBefore) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		axis := w.integers(len(operands[0].Shape) - 1)
		w.tensors[len(w.tensors)-1].Shape = []int{} // CumSum takes a scalar axis
		reverse := int64(0)
		if o.Reverse {
			reverse = 1
		}
		return w.add("CumSum", []string{in[0], axis}, "", onnx.Attribute{Name: "exclusive", Value: int64(1)}, onnx.Attribute{Name: "reverse", Value: reverse})
	}
}
