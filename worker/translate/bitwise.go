package translate

import (
	"github.com/gorun-ml/gorun/serving/onnx"
)

// bitwise returns the translators of ONNX's bitwise integer operators.
func bitwise() family {
	return family{
		"BitShift": func(g *graph, n *onnx.Node) error {
			f := pairs{Whole: with(left[int64]), Natural: with(left[uint64])}
			if text(n, "direction", "LEFT") == "RIGHT" {
				f = pairs{Whole: with(right[int64]), Natural: with(right[uint64])}
			}
			return two(func(g *graph, a, b Value) (Value, error) { return g.arithmetic("shift", a, b, f) })(g, n)
		},
		"BitwiseAnd": two(combine("and", pairs{Whole: with(func(a, b int64) int64 { return a & b }), Natural: with(func(a, b uint64) uint64 { return a & b })})),
		"BitwiseOr":  two(combine("or", pairs{Whole: with(func(a, b int64) int64 { return a | b }), Natural: with(func(a, b uint64) uint64 { return a | b })})),
		"BitwiseXor": two(combine("xor", pairs{Whole: with(func(a, b int64) int64 { return a ^ b }), Natural: with(func(a, b uint64) uint64 { return a ^ b })})),
		"BitwiseNot": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			if err != nil {
				return err
			}
			if v.Held == Natural {
				v, err = g.mapped(v, "not", v.Type, unary[uint64, uint64](func(x uint64) uint64 { return ^x }), Natural)
				return g.result(n, v, err)
			}
			v, err = g.each(v, nil, curve{}, func(x int64) int64 { return ^x })
			return g.result(n, v, err)
		},
	}
}

func left[T int64 | uint64](a, b T) T  { return a << min(uint64(b), 64) }
func right[T int64 | uint64](a, b T) T { return a >> min(uint64(b), 64) }
