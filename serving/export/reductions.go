package export

import (
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// writeReduction returns the function that exports o to ONNX if o is a sum, maximum or loss. Otherwise it reports
// false. Losses are included because a model may output one, such as an autoencoder's reconstruction error.
func writeReduction(o op.Op) (write, bool) {
	switch o := o.(type) {
	case op.Sum:
		return func(w *writer, in []string, _ []nn.Value) string { return w.sum(in[0], o.Keep, o.Axes.List()...) }, true
	case op.Max:
		return func(w *writer, in []string, _ []nn.Value) string {
			attributes := []onnx.Attribute{keepDims(o.Keep)}
			if axes := o.Axes.List(); len(axes) > 0 {
				attributes = append(attributes, onnx.Attribute{Name: "axes", Value: wide(axes)})
			}
			return w.add("ReduceMax", in, "", attributes...)
		}, true
	case op.SumRows:
		return func(w *writer, in []string, operands []nn.Value) string {
			return w.sum(in[0], false, span(0, len(operands[0].Shape)-max(o.Dims, 1))...)
		}, true
	case op.SumChannels:
		return func(w *writer, in []string, operands []nn.Value) string {
			return w.sum(in[0], false, append([]int{0}, span(2, len(operands[0].Shape))...)...)
		}, true
	case op.SquaredError:
		return func(w *writer, in []string, _ []nn.Value) string {
			d := w.apply("Sub", in...)
			return w.apply("Mul", w.sumOfRow(w.apply("Mul", d, d)), w.number(0.5))
		}, true
	case op.CrossEntropy:
		return func(w *writer, in []string, operands []nn.Value) string {
			s := operands[0].Shape
			return w.apply("Div", w.logLikelihood(in[0], in[1]), w.number(-float32(s[1:len(s)-1].Size())))
		}, true
	case op.CrossEntropyIndex:
		return func(w *writer, in []string, operands []nn.Value) string {
			s := operands[0].Shape
			classes := s[len(s)-1]
			// A negative label equals no class, so its position is not counted.
			labels := w.apply("Unsqueeze", in[1], w.integers(-1))
			hot := w.apply("Equal", labels, w.constant("classes", ramp(0, classes, 1), classes))
			hot = w.cast(hot, onnx.Float32)
			return w.apply("Neg", w.apply("Div", w.logLikelihood(in[0], hot), w.apply("Max", w.sumOfRow(hot), w.number(1))))
		}, true
	}
	return nil, false
}

// sum appends a ReduceSum node that sums x along the given axes, or along all axes if none are given. If keep is
// set, the summed axes remain with size 1.
func (w *writer) sum(x string, keep bool, axes ...int) string {
	return w.add("ReduceSum", []string{x, w.integers(axes...)}, "", keepDims(keep))
}

// sumOfRow appends the ONNX nodes that sum all elements of each row of x.
func (w *writer) sumOfRow(x string) string { return w.sum(w.reshape(x, 0, -1), false, 1) }

// logLikelihood computes Σ labels·log(softmax(logits)) for each row.
func (w *writer) logLikelihood(logits, labels string) string {
	return w.sumOfRow(w.apply("Mul", labels, w.add("LogSoftmax", []string{logits}, "", integer("axis", -1))))
}

func keepDims(keep bool) onnx.Attribute {
	if keep {
		return integer("keepdims", 1)
	}
	return integer("keepdims", 0)
}
