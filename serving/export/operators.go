package export

import (
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// write appends the nodes of an operator and returns its result.
type write func(w *writer, in []string, operands []nn.Value) string

// writeOp is how an operator is written.
func writeOp(o op.Op) (write, bool) {
	node := func(operator string, attributes ...onnx.Attribute) (write, bool) {
		return func(w *writer, in []string, _ []nn.Value) string { return w.add(operator, in, "", attributes...) }, true
	}
	switch o := o.(type) {
	case op.Linear:
		return linear(o), true
	case op.ReLU:
		return node("Relu")
	case op.Pointwise:
		if operator, ok := pointwise[o.F]; ok {
			return node(operator)
		}
	case op.Pairwise:
		if operator, ok := pairwise[o.F]; ok {
			return node(operator)
		}
		if operator, ok := comparisons[o.F]; ok {
			return comparison(operator, o.F == "!="), true
		}
	case op.Slice:
		return func(w *writer, in []string, _ []nn.Value) string { return w.slice(in[0], o) }, true
	case op.Insert:
		return insert(o), o.At.Step == 1
	case op.Product:
		if o == (op.Product{}) {
			return node("MatMul")
		}
	case op.SoftmaxAlong:
		if !o.Log {
			return node("Softmax", onnx.Attribute{Name: "axis", Value: int64(o.Axis)})
		}
	case op.Reshape:
		return func(w *writer, in []string, _ []nn.Value) string { return w.reshape(in[0], o.To.List()...) }, true
	case op.Transpose:
		return node("Transpose", onnx.Attribute{Name: "perm", Value: wide(o.Axes.List())})
	case op.Concat:
		return node("Concat", onnx.Attribute{Name: "axis", Value: int64(o.Axis)})
	}
	if w, ok := writeImageOp(o); ok {
		return w, true
	}
	return writeSequenceOp(o)
}

var (
	pointwise = map[string]string{
		"abs": "Abs", "exp": "Exp", "ln": "Log", "neg": "Neg", "sqrt": "Sqrt",
		"tanh": "Tanh", "sigmoid": "Sigmoid", "softplus": "Softplus",
	}
	pairwise = map[string]string{"+": "Add", "-": "Sub", "*": "Mul", "/": "Div", "^": "Pow"}

	comparisons = map[string]string{"<": "Less", ">": "Greater", "<=": "LessOrEqual", ">=": "GreaterOrEqual", "==": "Equal", "!=": "Equal"}
)

// comparison is 1 where an operator holds, or with not where it doesn't, and 0 elsewhere.
func comparison(operator string, not bool) write {
	return func(w *writer, in []string, _ []nn.Value) string {
		holds := w.add(operator, in, "")
		if not {
			holds = w.add("Not", []string{holds}, "")
		}
		return w.add("Cast", []string{holds}, "", onnx.Attribute{Name: "to", Value: int64(onnx.Float32)})
	}
}

// insert pads with zeros.
func insert(o op.Insert) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		axes := len(operands[0].Shape)
		pads := make([]int, 2*axes)
		pads[o.At.Axis], pads[axes+o.At.Axis] = o.At.Start, o.Size-o.At.End
		return w.add("Pad", []string{in[0], w.integers(pads...)}, "")
	}
}

// linear is one Gemm for a matrix; of more dimensions ONNX has only the parts.
func linear(o op.Linear) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		var y string
		if o.TransB { // which runtimes do once, as they load
			in[1] = w.add("Transpose", []string{in[1]}, "", onnx.Attribute{Name: "perm", Value: []int64{1, 0}})
		}
		if len(operands[0].Shape) == 2 && o.Bias {
			y = w.add("Gemm", in, "")
		} else {
			y = w.add("MatMul", in[:2], "")
			if o.Bias {
				y = w.add("Add", []string{y, in[2]}, "")
			}
		}
		if o.ReLU {
			y = w.add("Relu", []string{y}, "")
		}
		return y
	}
}

func wide(list []int) []int64 {
	out := make([]int64, len(list))
	for i, v := range list {
		out[i] = int64(v)
	}
	return out
}
