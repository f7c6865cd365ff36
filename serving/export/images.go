package export

import (
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// writeImageOp returns the function that exports o to ONNX if o is an image operator, such as convolution or
// pooling. Otherwise it reports false.
func writeImageOp(o op.Op) (write, bool) {
	switch o := o.(type) {
	case op.Conv2D:
		return then(o.ReLU, func(w *writer, in []string, operands []nn.Value) string {
			filter := operands[1].Shape
			return w.add("Conv", in, "",
				ints("dilations", ones(o.Dilation)), onnx.Attribute{Name: "group", Value: int64(max(o.Groups, 1))},
				ints("kernel_shape", [2]int{filter[2], filter[3]}), pads(o.Padding), ints("strides", ones(o.Stride)))
		}), true
	case op.ConvTranspose2D:
		return func(w *writer, in []string, operands []nn.Value) string {
			return w.convTranspose(o, in[0], in[1], operands[0].Shape, [2]int(operands[1].Shape[2:]))
		}, true
	case op.Im2Col:
		return func(w *writer, in []string, operands []nn.Value) string {
			channels := operands[0].Shape[1]
			return w.transpose(w.conv(o, in[0], w.selectors(o, channels), channels), 0, 2, 3, 1)
		}, true
	case op.Col2Im:
		return func(w *writer, in []string, operands []nn.Value) string {
			s, m := operands[0].Shape, o.Of
			back := op.ConvTranspose2D{
				Stride: m.Stride, Padding: m.Pad, Dilation: m.Dilation, Groups: o.Channels, Height: o.Size[0], Width: o.Size[1],
			}
			x := w.transpose(in[0], 0, 3, 1, 2)
			return w.convTranspose(back, x, w.selectors(m, o.Channels), nn.Shape{s[0], s[3], s[1], s[2]}, m.Kernel)
		}, true
	case op.BatchMoments: // zero in evaluation
		return func(w *writer, _ []string, operands []nn.Value) string {
			channels := operands[0].Shape[1]
			return w.constant("moments", make([]float32, 3*channels), 3, channels)
		}, true
	case op.MaxPool2D:
		return pool("MaxPool", o.Kernel, o.Stride, o.Padding), true
	case op.AvgPool2D:
		return pool("AveragePool", o.Kernel, o.Stride, o.Padding, onnx.Attribute{Name: "count_include_pad", Value: int64(1)}), true
	case op.GlobalAvgPool2D:
		return func(w *writer, in []string, _ []nn.Value) string {
			return w.add("Flatten", []string{w.add("GlobalAveragePool", in, "")}, "")
		}, true
	case op.BatchNorm:
		return then(o.ReLU, func(w *writer, in []string, _ []nn.Value) string {
			eps := o.Eps
			if eps == 0 {
				eps = 1e-5
			}
			// The inputs are x, gain, offset, mean and variance. The mask and moments are used only in training.
			return w.add("BatchNormalization", []string{in[0], in[3], in[4], in[5], in[6]}, "", onnx.Attribute{Name: "epsilon", Value: eps})
		}), true
	}
	return nil, false
}

// convolution exports the matrix multiplication o as an ONNX Conv if it multiplies image patches (from op.Im2Col)
// by a matrix of filters. Runtimes compute a Conv faster and in less memory. It returns the name of the result, or
// false for any other multiplication.
func (w *writer) convolution(o op.Product, operands []nn.Value) (string, bool) {
	from, patches := w.origin(operands[0])
	m, ok := from.op.(op.Im2Col)
	if s := operands[0].Shape; !ok || o != (op.Product{TransB: true}) || len(s) != 2 || s[1] != patches.Shape[3] {
		return "", false
	}
	image, count := from.operands[0], operands[1].Shape[0]
	filters := w.shaped(operands[1], count, image.Shape[1], m.Kernel[0], m.Kernel[1])
	return w.reshape(w.transpose(w.conv(m, image.Of.(string), filters, 1), 0, 2, 3, 1), -1, count), true
}

// conv appends an ONNX Conv node that applies filters to x, with the kernel size, stride, padding and dilation of
// m.
func (w *writer) conv(m op.Im2Col, x, filters string, groups int) string {
	return w.add("Conv", []string{x, filters}, "",
		ints("dilations", m.Dilation), integer("group", groups),
		ints("kernel_shape", m.Kernel), pads(m.Pad), ints("strides", m.Stride))
}

// selectors adds constant depthwise filters that each copy one element of an image patch, in Im2Col's order, so
// that a Conv node can compute Im2Col. It returns the constant's name.
func (w *writer) selectors(m op.Im2Col, channels int) string {
	size := m.Kernel[0] * m.Kernel[1]
	x := make([]float32, channels*size*size)
	for i := range channels * size {
		x[i*size+i%size] = 1
	}
	return w.constant("selectors", x, channels*size, 1, m.Kernel[0], m.Kernel[1])
}

// convTranspose appends an ONNX ConvTranspose node for the input x, whose shape is s. It converts o's output size
// to ONNX's output_padding, which is the amount by which that size exceeds the smallest possible one.
func (w *writer) convTranspose(o op.ConvTranspose2D, x, filters string, s nn.Shape, kernel [2]int) string {
	stride, dilation, extra := ones(o.Stride), ones(o.Dilation), [2]int{o.Height, o.Width}
	for i := range extra {
		extra[i] -= (s[2+i]-1)*stride[i] + (kernel[i]-1)*dilation[i] + 1 - 2*o.Padding[i]
	}
	return w.add("ConvTranspose", []string{x, filters}, "", ints("dilations", dilation), integer("group", max(o.Groups, 1)),
		ints("kernel_shape", kernel), ints("output_padding", extra), pads(o.Padding), ints("strides", stride))
}

// then returns a write function that calls first and, if relu is set, appends a Relu node to its result.
func then(relu bool, first write) write {
	if !relu {
		return first
	}
	return func(w *writer, in []string, operands []nn.Value) string {
		return w.add("Relu", []string{first(w, in, operands)}, "")
	}
}

func pool(operator string, kernel, stride, padding [2]int, more ...onnx.Attribute) write {
	for i := range stride {
		if stride[i] == 0 {
			stride[i] = kernel[i]
		}
	}
	attributes := append([]onnx.Attribute{ints("kernel_shape", kernel), pads(padding), ints("strides", stride)}, more...)
	return func(w *writer, in []string, _ []nn.Value) string { return w.add(operator, in, "", attributes...) }
}

func ints(name string, v [2]int) onnx.Attribute {
	return onnx.Attribute{Name: name, Value: []int64{int64(v[0]), int64(v[1])}}
}

// pads returns ONNX's pads attribute: the leading padding of each axis, then the trailing padding.
func pads(p [2]int) onnx.Attribute {
	return onnx.Attribute{Name: "pads", Value: []int64{int64(p[0]), int64(p[1]), int64(p[0]), int64(p[1])}}
}

func ones(v [2]int) [2]int { return [2]int{max(v[0], 1), max(v[1], 1)} }
