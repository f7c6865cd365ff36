package translate

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels/conv"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// images returns the translators of ONNX's convolution and pooling operators.
func images() family {
	return family{
		"Conv":              convNode,
		"ConvTranspose":     convTranspose,
		"MaxPool":           maxPool,
		"AveragePool":       averagePool,
		"LpPool":            lpPool,
		"GlobalAveragePool": func(g *graph, n *onnx.Node) error { return g.global(n, true) },
		"GlobalMaxPool":     func(g *graph, n *onnx.Node) error { return g.global(n, false) },
	}
}

func convNode(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, filter := in[0], in[1]
	var bias []Value
	if has(n, 2) {
		b, err := g.in(n, 2)
		if err != nil {
			return err
		}
		bias = append(bias, b)
	}
	var next *onnx.Node
	if next = g.follower(n, "Relu"); next != nil && x.Type != onnx.Float32 {
		next = nil
	}
	v, err := g.convolve(n, x, filter, bias, next != nil)
	if next != nil {
		return g.absorb(n, next, v, err)
	}
	return g.result(n, v, err)
}

// convolve applies the 1D or 2D convolution that node n describes to x, optionally followed by a ReLU. It computes
// in float32 and casts the result to the type of x.
func (g *graph) convolve(n *onnx.Node, x, filter Value, bias []Value, relu bool) (Value, error) {
	t, axes := x.Type, len(x.Shape)
	if len(filter.Shape) != axes || axes < 3 || axes > 4 {
		return x, fmt.Errorf("filters of %v for %v: want the same number of axes, with one or two spatial axes",
			filter.Shape, x.Shape)
	}
	w, err := windowOf(n, x.Shape, filter.Shape[2:])
	if err != nil {
		return x, err
	}
	if !slices.Equal(w.size, filter.Shape[2:]) {
		return x, fmt.Errorf("kernel_shape %v for filters of shape %v", w.size, filter.Shape)
	}
	if !slices.Equal(w.before, w.after) {
		zero := constantOf(x.Type, nil, float32(0))
		if x, err = g.pad(x, append([]int{0, 0}, w.before...), append([]int{0, 0}, w.after...), zero); err != nil {
			return x, err
		}
		clear(w.before)
		clear(w.after)
	}
	if x, err = g.image(x); err != nil {
		return x, err
	}
	if filter, err = g.image(filter); err != nil {
		return x, err
	}
	_, stride, padding, dilation, _ := w.plain()
	o := op.Conv2D{Stride: stride, Padding: padding, Dilation: dilation, Groups: integer(n, "group", 1), Bias: len(bias) > 0, ReLU: relu}
	v, err := g.apply(g.kept(o, filter), append([]Value{x, filter}, bias...)...)
	if v, err = g.line(v, err, axes); err != nil {
		return v, err
	}
	v.Type = onnx.Float32
	return g.cast(v, t)
}

// fixedConv is a convolution with constant filters, which are packed only once.
type fixedConv struct {
	op.Conv2D
	filters *conv.Filters
}

func (g *graph) kept(o op.Conv2D, filter Value) op.Op {
	if !filter.kept {
		return o
	}
	return fixedConv{o, &g.constants.filters}
}

// Run computes the convolution with the cached filters.
func (o fixedConv) Run(c *op.Call) {
	if o.pointwise(c) {
		o.runPointwise(c)
		return
	}
	c.Work.Convolution.Filters = o.filters
	defer func() { c.Work.Convolution.Filters = nil }()
	o.Conv2D.Run(c)
}

// convTranspose translates ConvTranspose. It computes the full output and then crops the padding.
func convTranspose(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, filter := in[0], in[1]
	axes := len(x.Shape)
	if len(filter.Shape) != axes || axes < 3 || axes > 4 || x.Type != onnx.Float32 {
		return fmt.Errorf("filters of %v for %v of %v: want float32, and one or two spatial axes", filter.Shape, x.Shape, x.Type)
	}
	groups := integer(n, "group", 1)
	whole, cut, err := transposed(n, x.Shape, filter.Shape)
	if err != nil {
		return err
	}
	if x, err = g.image(x); err != nil {
		return err
	}
	if filter, err = g.image(filter); err != nil {
		return err
	}
	o := op.ConvTranspose2D{Stride: [2]int{1, 1}, Dilation: [2]int{1, 1}, Groups: groups, Height: 1}
	for i, to := 0, []*int{&o.Height, &o.Width}[4-axes:]; i < axes-2; i++ {
		k := 4 - axes + i
		o.Stride[k], o.Dilation[k], *to[i] = cut[i].stride, cut[i].dilation, whole[i]
	}
	v, err := g.apply(o, x, filter)
	if v, err = g.line(v, err, axes); err != nil {
		return err
	}
	for i, c := range cut {
		if v, err = g.slice(v, span{axis: 2 + i, start: c.from, step: 1, count: c.count}); err != nil {
			return err
		}
	}
	if has(n, 2) {
		bias, err := g.in(n, 2)
		if err != nil {
			return err
		}
		if v, err = g.perChannel("+", v, bias); err != nil {
			return err
		}
	}
	return g.result(n, v, nil)
}

// perChannel applies the binary operation named f, such as "+", to v and a vector with one value per channel (axis
// 1 of v).
func (g *graph) perChannel(f string, v, by Value) (Value, error) {
	to := make(op.Shape, len(v.Shape)-1)
	for i := range to {
		to[i] = 1
	}
	to[0] = v.Shape[1]
	by, err := g.reshape(by, to)
	if err != nil {
		return v, err
	}
	return combinations[f](g, v, by)
}

// crop describes one output axis of a transposed convolution, and the range of it that is kept.
type crop struct{ stride, dilation, from, count int }

// transposed returns, for each spatial axis of the ConvTranspose node n, the size of the uncropped output and the
// range of it to keep.
func transposed(n *onnx.Node, x, filter op.Shape) (whole []int, cut []crop, err error) {
	axes := len(x) - 2
	at := func(name string, i, otherwise int) int {
		if list := integers(n, name); i < len(list) {
			return list[i]
		}
		return otherwise
	}
	auto := text(n, "auto_pad", "NOTSET")
	for i, size := range x[2:] {
		c := crop{stride: at("strides", i, 1), dilation: at("dilations", i, 1), from: at("pads", i, 0)}
		reach, extra := (filter[2+i]-1)*c.dilation+1, at("output_padding", i, 0)
		if c.stride < 1 || c.dilation < 1 || extra < 0 || extra >= max(c.stride, c.dilation) {
			return nil, nil, fmt.Errorf("strides, dilations or output_padding of axis %d are out of range", i)
		}
		all := (size-1)*c.stride + reach + extra
		c.count = all - c.from - at("pads", axes+i, 0)
		if same := auto == "SAME_UPPER" || auto == "SAME_LOWER"; same || integers(n, "output_shape") != nil {
			shape := integers(n, "output_shape")
			c.count = size * c.stride
			if shape != nil {
				c.count = at("output_shape", len(shape)-axes+i, 0)
			}
			pads := max(all-c.count, 0)
			c.from = pads / 2
			if auto == "SAME_LOWER" || auto == "NOTSET" && shape != nil {
				c.from = pads - pads/2
			}
		}
		// Pad the end with zeros if the requested size is beyond the filters' reach.
		all = max(all, c.from+c.count)
		if c.from < 0 || c.count < 1 || all >= (size-1)*c.stride+reach+c.stride {
			return nil, nil, fmt.Errorf("axis %d of %v has output size %d, which is inconsistent with its strides and pads", i, x, c.count)
		}
		whole, cut = append(whole, all), append(cut, c)
	}
	return whole, cut, nil
}

// global translates global pooling. It reduces each channel to its mean or maximum, and keeps the reduced axes.
func (g *graph) global(n *onnx.Node, mean bool) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if len(x.Shape) < 3 {
		return fmt.Errorf("an operand of shape %v: want batch × channels × spatial dimensions", x.Shape)
	}
	if mean && x.Type == onnx.Float32 && len(x.Shape) == 4 {
		v, err := g.apply(op.GlobalAvgPool2D{}, x)
		if err == nil {
			v, err = g.reshape(v, append(v.Shape[:2:2], 1, 1))
		}
		return g.result(n, v, err)
	}
	axes := make([]int, len(x.Shape)-2)
	for i := range axes {
		axes[i] = 2 + i
	}
	r := greatest
	if mean {
		r = sumBy(x.Shape[2:].Size())
	}
	v, err := g.reduce(x, axes, true, r)
	return g.result(n, v, err)
}
