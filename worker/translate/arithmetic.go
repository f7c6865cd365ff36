package translate

import (
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// combinations holds the element-wise binary operations, for all element types.
var combinations = map[string]combination{
	"+":   combine("+", pairs{with(add[float32]), with(add[float64]), with(add[int64]), with(add[uint64])}),
	"-":   combine("-", pairs{with(sub[float32]), with(sub[float64]), with(sub[int64]), with(sub[uint64])}),
	"*":   combine("*", pairs{with(mul[float32]), with(mul[float64]), with(mul[int64]), with(mul[uint64])}),
	"/":   combine("/", pairs{with(div[float32]), with(div[float64]), with(quotient[int64]), with(quotient[uint64])}),
	"max": combine("max", pairs{with(larger[float32]), with(larger[float64]), with(larger[int64]), with(larger[uint64])}),
	"min": combine("min", pairs{with(smaller[float32]), with(smaller[float64]), with(smaller[int64]), with(smaller[uint64])}),
}

// arithmetic returns the translators of ONNX's arithmetic operators with two or more operands. Each computes in its
// operands' type.
func arithmetic() family {
	return family{
		"Add": two(combinations["+"]),
		"Sub": two(combinations["-"]),
		"Mul": two(combinations["*"]),
		"Div": two(combinations["/"]),
		"Pow": power,
		"Mod": modulo,
		"Max": several(combinations["max"]),
		"Min": several(combinations["min"]),
		"Sum": several(combinations["+"]),
		"Mean": func(g *graph, n *onnx.Node) error {
			sum, err := g.several(n, combinations["+"])
			if err != nil {
				return err
			}
			count := constantOf(onnx.Float64, nil, float64(len(n.In)))
			if count, err = g.cast(count, sum.Type); err != nil {
				return err
			}
			mean, err := combinations["/"](g, sum, count)
			return g.result(n, mean, err)
		},
	}
}

func add[T number](a, b T) T     { return a + b }
func sub[T number](a, b T) T     { return a - b }
func mul[T number](a, b T) T     { return a * b }
func div[T number](a, b T) T     { return a / b }
func larger[T number](a, b T) T  { return max(a, b) }
func smaller[T number](a, b T) T { return min(a, b) }

// quotient is integer division, which truncates in ONNX. Division by 0 gives 0 instead of an error, because it
// occurs in padding rows.
func quotient[T int64 | uint64](a, b T) T {
	if b == 0 {
		return 0
	}
	return a / b
}

// A combination is an element-wise binary operation.
type combination func(g *graph, a, b Value) (Value, error)

// combine returns the element-wise binary operation that the per-type kernels in f implement.
func combine(name string, f pairs) combination {
	return func(g *graph, a, b Value) (Value, error) { return g.arithmetic(name, a, b, f) }
}

func two(f combination) func(g *graph, n *onnx.Node) error {
	return func(g *graph, n *onnx.Node) error {
		in, err := g.operands(n, 2)
		if err != nil {
			return err
		}
		v, err := f(g, in[0], in[1])
		return g.result(n, v, err)
	}
}

// several returns the translator of a variadic ONNX operator, such as Sum or Max. It folds f over the operands from
// left to right.
func several(f combination) func(g *graph, n *onnx.Node) error {
	return func(g *graph, n *onnx.Node) error {
		v, err := g.several(n, f)
		return g.result(n, v, err)
	}
}

func (g *graph) several(n *onnx.Node, f combination) (Value, error) {
	in, err := g.operands(n, max(len(n.In), 1))
	if err != nil {
		return Value{}, err
	}
	v := in[0]
	for _, next := range in[1:] {
		if v, err = f(g, v, next); err != nil {
			return v, err
		}
	}
	return v, nil
}

// arithmetic computes a binary operation in the operands' type. For float32 it prefers gorun's training operators.
func (g *graph) arithmetic(name string, a, b Value, f pairs) (Value, error) {
	var err error
	switch { // ONNX requires equal types, but some exporters mix them
	case floating(a.Type) && isInteger(b.Type):
		b, err = g.cast(b, a.Type)
	case isInteger(a.Type) && floating(b.Type):
		a, err = g.cast(a, b.Type)
	}
	if err != nil {
		return a, err
	}
	if a.Type == onnx.Float32 && b.Type == onnx.Float32 {
		if v, ok, err := g.fast(name, a, b); ok || err != nil {
			return v, err
		}
	}
	v, err := g.pair(name, a, b, f, a.Type)
	if err != nil {
		return v, err
	}
	return g.narrow(v)
}

// fast computes the named float32 binary operation with an operator of package op. It returns ok = false if none
// supports the operation and the operands' shapes.
func (g *graph) fast(name string, a, b Value) (v Value, ok bool, err error) {
	switch {
	case name == "max" || name == "min":
		return v, false, nil
	case name == "+" && suffix(b.Shape, a.Shape):
		v, err = g.apply(op.Add{}, a, b)
	case name == "+" && suffix(a.Shape, b.Shape):
		v, err = g.apply(op.Add{}, b, a)
	case name == "*" && a.Shape.Equal(b.Shape):
		v, err = g.apply(op.Mul{}, a, b)
	case a.Shape.Equal(b.Shape), b.Shape.Size() == 1 && len(b.Shape) <= len(a.Shape), a.Shape.Size() == 1 && len(a.Shape) <= len(b.Shape):
		v, err = g.apply(op.Pairwise{F: name}, a, b)
	default:
		return v, false, nil
	}
	return v, true, err
}

// suffix reports whether its first argument is a non-empty shape that equals the trailing dimensions of s.
func suffix(short, s op.Shape) bool {
	return len(short) > 0 && len(short) <= len(s) && s[len(s)-len(short):].Equal(short)
}

// power translates Pow, whose exponent may have any type.
func power(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	a, b := in[0], in[1]
	if a.Type == onnx.Float32 && b.isConstant() && b.Shape.Size() == 1 && len(b.Shape) <= len(a.Shape) {
		by, err := g.as(b, Double)
		if err != nil {
			return err
		}
		if numbers[float64](by.data)[0] == 2 { // as in the variance of a normalization layer
			v, err := g.apply(op.Pointwise{F: "square"}, a)
			return g.result(n, v, err)
		}
	}
	t := a.Type
	if isInteger(t) && isInteger(b.Type) {
		b.Type = t
		v, err := g.pair("^", a, b, pairs{Whole: with(wholePower[int64]), Natural: with(wholePower[uint64])}, t)
		if err == nil {
			v, err = g.narrow(v)
		}
		return g.result(n, v, err)
	}
	if a, err = g.as(a, Double); err != nil {
		return err
	}
	if b, err = g.as(b, Double); err != nil {
		return err
	}
	a.Type, b.Type = onnx.Float64, onnx.Float64
	v, err := g.pair("^", a, b, pairs{Double: with(math.Pow)}, onnx.Float64)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

// wholePower computes an integer power by repeated squaring. With a negative exponent the result is 0, unless the
// base is 1 or -1.
func wholePower[T int64 | uint64](a, b T) T {
	if b < 0 {
		switch {
		case a == 1, a+1 == 0 && b%2 == 0:
			return 1
		case a+1 == 0:
			return a
		}
		return 0
	}
	power := T(1)
	for ; b > 0; b /= 2 {
		if b%2 == 1 {
			power *= a
		}
		a *= a
	}
	return power
}

// modulo translates Mod. The result has the sign of the divisor, or that of the dividend if fmod is set.
func modulo(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	f := pairs{
		with(func(a, b float32) float32 { return float32(floorModulo(float64(a), float64(b))) }),
		with(floorModulo), with(floorMod), with(remainder[uint64]),
	}
	if integer(n, "fmod", 0) != 0 {
		f = pairs{
			with(func(a, b float32) float32 { return float32(math.Mod(float64(a), float64(b))) }),
			with(math.Mod), with(remainder[int64]), with(remainder[uint64]),
		}
	}
	v, err := g.pair("mod", in[0], in[1], f, in[0].Type)
	if err == nil {
		v, err = g.narrow(v)
	}
	return g.result(n, v, err)
}

func remainder[T int64 | uint64](a, b T) T {
	if b == 0 {
		return 0
	}
	return a % b
}

func floorMod(a, b int64) int64 {
	r := remainder(a, b)
	if r != 0 && (r < 0) != (b < 0) {
		return r + b
	}
	return r
}

func floorModulo(a, b float64) float64 {
	r := math.Mod(a, b)
	if r != 0 && (r < 0) != (b < 0) {
		return r + b
	}
	return r
}
