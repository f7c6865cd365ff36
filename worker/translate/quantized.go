package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// quantized returns the translators of ONNX's 8-bit quantization operators. They compute in float32, which
// represents 8-bit integers and their products exactly. Sums are exact up to 2²⁴.
func quantized() family {
	all := family{
		"QuantizeLinear":        quantizeLinear,
		"DequantizeLinear":      dequantizeLinear,
		"DynamicQuantizeLinear": dynamicQuantizeLinear,
		"MatMulInteger":         matmulInteger,
		"ConvInteger":           convInteger,
		"QLinearMatMul": func(g *graph, n *onnx.Node) error {
			return g.requantized(n, -2, -1, func(x, w Value) (Value, error) { return g.matmul(x, w) })
		},
		"QLinearConv": func(g *graph, n *onnx.Node) error {
			return g.requantized(n, 1, 0, func(x, w Value) (Value, error) { return g.convolve(n, x, w, nil, false) })
		},
	}
	for name, translate := range all {
		all[name] = func(g *graph, n *onnx.Node) error {
			// Reject trainable inputs, because the integer values would silently block the gradient.
			for i := range n.In {
				if v, err := g.in(n, i); err == nil && v.learns {
					return errors.New("a quantized node has no gradient: train the float32 model, or exclude the weights before it from training")
				}
			}
			return translate(g, n)
		}
	}
	return all
}

// even rounds x to an integer, with ties to even.
func even(x float32) float32 { return float32(math.RoundToEven(float64(x))) }

// ends returns the minimum and maximum of an 8-bit integer type.
func ends(t onnx.Type) (least, most float32, err error) {
	switch t {
	case onnx.Int8:
		return -128, 127, nil
	case onnx.Uint8:
		return 0, 255, nil
	}
	return 0, 0, fmt.Errorf("quantization to %v is not supported: want an 8-bit integer type", t)
}

// zeroPoint returns the quantization zero point that is operand i of node n, or a 0 of type t if that operand is
// absent.
func (g *graph) zeroPoint(n *onnx.Node, i int, t onnx.Type) (Value, error) {
	if !has(n, i) {
		return constantOf(t, nil, float32(0)), nil
	}
	return g.in(n, i)
}

// along reshapes a per-tensor or per-axis quantization parameter so that it broadcasts against the shape x.
func (g *graph) along(v Value, x op.Shape, a int) (Value, error) {
	if v.Shape.Size() == 1 {
		return g.reshape(v, op.Shape{})
	}
	if a < 0 { // checked only here, because the axis is ignored for a single scale
		a += len(x)
	}
	if a < 0 || a >= len(x) || len(v.Shape) != 1 || v.Shape[0] != x[a] {
		return v, fmt.Errorf("scales or zero points of shape %v for axis %d of %v", v.Shape, a, x)
	}
	to := make(op.Shape, len(x)-a)
	for i := range to {
		to[i] = 1
	}
	to[0] = x[a]
	return g.reshape(v, to)
}

func quantizeLinear(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, scale := in[0], in[1]
	zero, err := g.zeroPoint(n, 2, onnx.Uint8)
	if err != nil {
		return err
	}
	least, most, err := ends(zero.Type)
	if err != nil {
		return err
	}
	a := integer(n, "axis", 1)
	if scale, err = g.along(scale, x.Shape, a); err != nil {
		return err
	}
	if zero, err = g.along(zero, x.Shape, a); err != nil {
		return err
	}
	v, err := g.quantize(x, scale, zero, least, most)
	return g.result(n, v, err)
}

// quantize returns round(x / scale) + zero, clamped to [least, most].
func (g *graph) quantize(x, scale, zero Value, least, most float32) (Value, error) {
	t := zero.Type
	v, err := g.pair("quantize", x, scale, pairs{with(func(x, scale float32) float32 { return even(x / scale) })}, x.Type)
	if err != nil {
		return v, err
	}
	zero.Type = v.Type
	v, err = g.pair("move", v, zero, pairs{with(func(x, zero float32) float32 { return max(least, min(most, x+zero)) })}, v.Type)
	v.Type = t
	return v, err
}

func dequantizeLinear(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, scale := in[0], in[1]
	zero, err := g.zeroPoint(n, 2, x.Type)
	if err != nil {
		return err
	}
	a := integer(n, "axis", 1)
	if scale, err = g.along(scale, x.Shape, a); err != nil {
		return err
	}
	if zero, err = g.along(zero, x.Shape, a); err != nil {
		return err
	}
	if x, err = g.less(x, zero); err != nil {
		return err
	}
	if x, err = g.as(x, Float); err != nil {
		return err
	}
	x.Type = scale.Type
	v, err := combinations["*"](g, x, scale)
	return g.result(n, v, err)
}

// less subtracts a zero point from the integers x. The result has type int32.
func (g *graph) less(x, zero Value) (Value, error) {
	x.Type, zero.Type = onnx.Int64, onnx.Int64
	if x.Held == Float {
		x.Type, zero.Type = onnx.Float32, onnx.Float32
	}
	v, err := combinations["-"](g, x, zero)
	v.Type = onnx.Int32
	return v, err
}

// dynamicQuantizeLinear translates DynamicQuantizeLinear, which returns the quantized values, the scale and the
// zero point.
func dynamicQuantizeLinear(g *graph, n *onnx.Node) error {
	if len(n.Out) != 3 {
		return errors.New("want three outputs")
	}
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	both, err := g.compute("range", Value{Type: onnx.Float32, Shape: op.Shape{2}}, nil, byteRange, x)
	if err != nil {
		return err
	}
	var parts [2]Value
	for i := range parts {
		part, err := g.slice(both, span{start: i, step: 1, count: 1})
		if err != nil {
			return err
		}
		if parts[i], err = g.reshape(part, op.Shape{}); err != nil {
			return err
		}
	}
	parts[1].Type = onnx.Uint8
	v, err := g.quantize(x, parts[0], parts[1], 0, 255)
	if err != nil {
		return err
	}
	return errors.Join(g.name(n, 0, v), g.name(n, 1, parts[0]), g.name(n, 2, parts[1]))
}

// byteRange computes the scale and zero point that map the range of x, extended to include 0, to [0, 255].
func byteRange(c *op.Call) {
	var least, most float32
	for _, v := range c.In[0].Data {
		least, most = min(least, v), max(most, v)
	}
	scale := (most - least) / 255
	if scale == 0 {
		scale = 1
	}
	c.Out.Data[0], c.Out.Data[1] = scale, max(0, min(255, even(-least/scale)))
}

// centered returns the quantized operand i of node n as float32, minus its zero point. The argument zero is the
// index of the operand that holds the zero point.
func (g *graph) centered(n *onnx.Node, i, zero, axis int) (Value, error) {
	x, err := g.in(n, i)
	if err != nil {
		return x, err
	}
	x.Type = onnx.Float32
	if !has(n, zero) {
		return x, nil
	}
	z, err := g.in(n, zero)
	if err != nil {
		return z, err
	}
	if z, err = g.along(z, x.Shape, axis); err != nil {
		return z, err
	}
	z.Type = onnx.Float32
	return combinations["-"](g, x, z)
}

func matmulInteger(g *graph, n *onnx.Node) error {
	x, err := g.centered(n, 0, 2, -2)
	if err != nil {
		return err
	}
	w, err := g.centered(n, 1, 3, -1)
	if err != nil {
		return err
	}
	v, err := g.matmul(x, w)
	v.Type = onnx.Int32
	return g.result(n, v, err)
}

func convInteger(g *graph, n *onnx.Node) error {
	x, err := g.centered(n, 0, 2, 1)
	if err != nil {
		return err
	}
	filter, err := g.centered(n, 1, 3, 0)
	if err != nil {
		return err
	}
	v, err := g.convolve(n, x, filter, nil, false)
	v.Type = onnx.Int32
	return g.result(n, v, err)
}

// requantized multiplies two quantized operands after subtracting their zero points, and quantizes the result with
// the output's scale and zero point. The scale of a bias is the product of the operands' scales.
func (g *graph) requantized(n *onnx.Node, axisX, axisW int, multiply func(x, w Value) (Value, error)) error {
	in, err := g.operands(n, 8) // x, w and the scale and zero point of each, then the output's scale and zero point
	if err != nil {
		return err
	}
	least, most, err := ends(in[7].Type)
	if err != nil {
		return err
	}
	x, err := g.centered(n, 0, 2, axisX)
	if err != nil {
		return err
	}
	w, err := g.centered(n, 3, 5, axisW)
	if err != nil {
		return err
	}
	v, err := multiply(x, w)
	if err != nil {
		return err
	}
	if has(n, 8) {
		bias, err := g.in(n, 8)
		if err == nil {
			bias, err = g.cast(bias, onnx.Float32)
		}
		if err == nil {
			v, err = g.perChannel("+", v, bias)
		}
		if err != nil {
			return err
		}
	}
	for i, a := range []int{axisX, axisW} {
		to := a
		if i == 1 && a == 0 {
			to = 1 // each filter produces one output channel
		}
		scale, err := g.cast(in[1+3*i], onnx.Float32)
		if err == nil {
			scale, err = g.along(scale, v.Shape, to)
		}
		if err == nil {
			v, err = combinations["*"](g, v, scale)
		}
		if err != nil {
			return err
		}
	}
	scale, err := g.cast(in[6], onnx.Float32)
	if err != nil {
		return err
	}
	v, err = g.quantize(v, scale, in[7], least, most)
	return g.result(n, v, err)
}
