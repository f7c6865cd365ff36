package export

import (
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// A write function appends the ONNX nodes for an operator and returns the name of the result.
type write func(w *writer, in []string, operands []nn.Value) string

// writeOp returns the function that appends the ONNX nodes for operator o, and reports whether o can be exported.
func writeOp(o op.Op) (write, bool) {
	node := func(operator string, attributes ...onnx.Attribute) (write, bool) {
		return func(w *writer, in []string, _ []nn.Value) string { return w.add(operator, in, "", attributes...) }, true
	}
	switch o := o.(type) {
	case op.Linear:
		return linear(o), true
	case op.ReLU:
		return node("Relu")
	case op.ReLUGradient:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.apply("Where", w.apply("Greater", in[0], w.number(0)), in[1], w.number(0))
		}, true
	case op.Pointwise:
		return pointwise(o.F)
	case op.Pairwise:
		return pairwise(o.F)
	case op.Copy, op.AllSum: // AllSum reduces across ranks only in training
		return func(_ *writer, in []string, _ []nn.Value) string { return in[0] }, true
	case op.Slice:
		return func(w *writer, in []string, _ []nn.Value) string { return w.slice(in[0], o) }, true
	case op.Insert:
		return insert(o), true
	case op.Gather:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.add("Gather", []string{in[0], w.cast(w.reshape(in[1], -1), onnx.Int64)}, "", integer("axis", o.Axis))
		}, true
	case op.Scatter:
		return func(w *writer, in []string, operands []nn.Value) string { return w.scatter(o, operands[0], in[1]) }, true
	case op.Product:
		return product(o), true
	case op.SoftmaxAlong:
		if o.Log {
			return node("LogSoftmax", integer("axis", o.Axis))
		}
		return node("Softmax", integer("axis", o.Axis))
	case op.Reshape:
		return func(w *writer, in []string, _ []nn.Value) string { return w.reshape(in[0], o.To.List()...) }, true
	case op.Broadcast:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.apply("Expand", in[0], w.integers(o.To.List()...))
		}, true
	case op.Transpose:
		return node("Transpose", onnx.Attribute{Name: "perm", Value: wide(o.Axes.List())})
	case op.Concat:
		return node("Concat", integer("axis", o.Axis))
	}
	for _, family := range []func(op.Op) (write, bool){writeImageOp, writeSequenceOp, writeReduction} {
		if w, ok := family(o); ok {
			return w, true
		}
	}
	return nil, false
}

// product exports a matrix multiplication as an ONNX MatMul, or as a Conv if it is a convolution that gorgonia has
// lowered to a matrix multiplication.
func product(o op.Product) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		if y, ok := w.convolution(o, operands); ok {
			return y
		}
		axes := span(0, len(operands[0].Shape))
		slices.Reverse(axes[len(axes)-2:])
		for i, transposed := range []bool{o.TransA, o.TransB} {
			if transposed {
				in[i] = w.transpose(in[i], axes...)
			}
		}
		return w.apply("MatMul", in...)
	}
}

// scatter exports op.Scatter by multiplying x, along o.Axis, by a one-hot matrix of the indices. Values with the
// same index are summed.
func (w *writer) scatter(o op.Scatter, x nn.Value, indices string) string {
	hot := w.apply("Equal", w.constant("positions", ramp(0, o.Size, 1), o.Size, 1), w.reshape(indices, 1, -1))
	s := slices.Clone(x.Shape)
	y := w.apply("MatMul", w.cast(hot, onnx.Float32), w.reshape(x.Of.(string), s[:o.Axis].Size(), s[o.Axis], s[o.Axis+1:].Size()))
	s[o.Axis] = o.Size
	return w.reshape(y, s...)
}

// span returns the integers in [from, to).
func span(from, to int) []int {
	list := make([]int, 0, to-from)
	for i := from; i < to; i++ {
		list = append(list, i)
	}
	return list
}

// ramp returns every step-th integer in [from, to).
func ramp(from, to, step int) []float32 {
	var list []float32
	for i := from; i < to; i += step {
		list = append(list, float32(i))
	}
	return list
}

// insert exports op.Insert, which places its operand in a slice of a larger tensor of zeros.
func insert(o op.Insert) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		if o.At.Step > 1 {
			at := ramp(o.At.Start, o.At.End, o.At.Step)
			return w.scatter(op.Scatter{Axis: o.At.Axis, Size: o.Size}, operands[0], w.constant("positions", at, len(at)))
		}
		axes := len(operands[0].Shape)
		pads := make([]int, 2*axes)
		pads[o.At.Axis], pads[axes+o.At.Axis] = o.At.Start, o.Size-o.At.End
		return w.add("Pad", []string{in[0], w.integers(pads...)}, "")
	}
}

// linear exports op.Linear as a single ONNX Gemm for a 2-D input with a bias. Otherwise it writes MatMul and Add
// separately.
func linear(o op.Linear) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		var y string
		if o.TransB { // runtimes fold this transpose at load time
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
