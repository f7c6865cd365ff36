package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// as converts v to the storage type h. Its ONNX type is unchanged.
func (g *graph) as(v Value, h Held) (Value, error) {
	if v.Held == h {
		return v, nil
	}
	out := Value{Type: v.Type, Held: h, Shape: v.Shape}
	var run func(c *op.Call)
	switch h {
	case Float:
		run = converted[float32](v.Held)
	case Double:
		run = converted[float64](v.Held)
	case Whole:
		run = converted[int64](v.Held)
	default:
		run = converted[uint64](v.Held)
	}
	return g.derive("as", out, fromTheEnd([]op.Shape{v.Shape}), run, rewidened(v.Held, h), v)
}

func converted[To number](from Held) func(c *op.Call) {
	switch from {
	case Float:
		return convert[To, float32]
	case Double:
		return convert[To, float64]
	case Whole:
		return convert[To, int64]
	}
	return convert[To, uint64]
}

func convert[To, From number](c *op.Call) {
	x, out := numbers[From](c.In[0].Data), numbers[To](c.Out.Data)
	for i := range out {
		out[i] = To(x[i])
	}
}

// cast converts v to another ONNX type. Conversion to an integer truncates, and a value that is too large for a
// narrow integer type loses its upper bits. Floating-point values are not rounded to the precision of a narrow
// type; graph.rounded does that.
func (g *graph) cast(v Value, to onnx.Type) (Value, error) {
	switch {
	case v.Type == to:
		return v, nil
	case v.Type == onnx.String || to == onnx.String:
		return g.castText(v, to)
	case !floating(to) && !isInteger(to) && to != onnx.Bool:
		return Value{}, fmt.Errorf("a cast to %v is not supported", to)
	}
	var err error
	if to == onnx.Bool {
		if v, err = g.as(v, Double); err != nil {
			return v, err
		}
		return g.mapped(v, "nonzero", onnx.Bool, unary[float64, float32](func(x float64) float32 { return truth(x != 0) }), Float)
	}
	from := v.Type
	if v, err = g.as(v, castHolds(v, to)); err != nil {
		return v, err
	}
	v.Type = to
	if includes(to, from) {
		return v, nil
	}
	return g.narrow(v)
}

// rounded rounds v to the precision of its type, as an explicit Cast requires.
func (g *graph) rounded(v Value) (Value, error) {
	to := v.Type
	switch {
	case to == onnx.Float16:
		return g.mapped(v, "float16", to, func(c *op.Call) {
			kernels.Convert(kernels.Of(c.Out.Data), kernels.Vector{Type: kernels.Float16, Bytes: halves(c.In[0].Data)})
		}, Float)
	case to == onnx.BFloat16 && g.model.Set("") < 19: // the reference implementation of these opsets truncates
		return g.mapped(v, "cut", to, unary[float32, float32](func(x float32) float32 {
			return math.Float32frombits(math.Float32bits(x) &^ 0xffff)
		}), Float)
	case to == onnx.BFloat16:
		return g.mapped(v, "bfloat16", to, unary[float32, float32](bfloat16), Float)
	}
	return v, nil
}

// castHolds returns the storage type of a cast's result. Integers that are stored as float32 stay that way when
// they are cast to int32 or int64.
func castHolds(v Value, to onnx.Type) Held {
	if v.Held == Float && isInteger(v.Type) && (to == onnx.Int32 || to == onnx.Int64) {
		return Float
	}
	return holds(to)
}

// includes reports whether a cast from type b to type a can skip wrapping the values into the range of a.
func includes(a, b onnx.Type) bool {
	if b == onnx.Bool {
		return true
	}
	switch a {
	case onnx.Float32, onnx.Float64, onnx.Int64:
		return a != onnx.Int64 || isInteger(b)
	case onnx.Int32:
		return b == onnx.Int8 || b == onnx.Uint8 || b == onnx.Int16 || b == onnx.Uint16
	case onnx.Int16:
		return b == onnx.Int8 || b == onnx.Uint8
	}
	return false
}

// narrow wraps integers that were computed with more bits into the range of v's type. Floating-point values keep
// their extra precision until a Cast or the output.
func (g *graph) narrow(v Value) (Value, error) {
	switch v.Type {
	case onnx.Int8:
		return g.wrap(v, func(x int64) int64 { return int64(int8(x)) })
	case onnx.Int16:
		return g.wrap(v, func(x int64) int64 { return int64(int16(x)) })
	case onnx.Int32:
		return g.wrap(v, func(x int64) int64 { return int64(int32(x)) })
	case onnx.Uint8:
		return g.wrap(v, func(x int64) int64 { return int64(uint8(x)) })
	case onnx.Uint16:
		return g.wrap(v, func(x int64) int64 { return int64(uint16(x)) })
	case onnx.Uint32:
		return g.wrap(v, func(x int64) int64 { return int64(uint32(x)) })
	}
	return v, nil
}

func (g *graph) wrap(v Value, f func(x int64) int64) (Value, error) {
	switch v.Held {
	case Float:
		return g.mapped(v, "wrap", v.Type, unary[float32, float32](func(x float32) float32 { return float32(f(int64(x))) }), Float)
	case Whole:
		return g.mapped(v, "wrap", v.Type, unary[int64, int64](f), Whole)
	}
	return v, fmt.Errorf("%v is not stored as integers", v.Type)
}

// bfloat16 rounds x to 8 significant bits, with ties to even.
func bfloat16(x float32) float32 {
	b := math.Float32bits(x)
	if x != x {
		return x
	}
	return math.Float32frombits((b + 0x7fff + b>>16&1) &^ 0xffff)
}

// castText returns the error for a cast from or to a string, which is not supported.
func (g *graph) castText(v Value, to onnx.Type) (Value, error) {
	return Value{}, fmt.Errorf("a cast from %v to %v is not supported", v.Type, to)
}

// casts returns the translators of ONNX's Cast and CastLike operators.
func casts() family { return family{"Cast": castNode, "CastLike": castLike} }

func castNode(g *graph, n *onnx.Node) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	v, err = g.cast(v, onnx.Type(integer(n, "to", 0)))
	if err == nil {
		v, err = g.rounded(v)
	}
	return g.result(n, v, err)
}

func castLike(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	v, err := g.cast(in[0], in[1].Type)
	if err == nil {
		v, err = g.rounded(v)
	}
	return g.result(n, v, err)
}
