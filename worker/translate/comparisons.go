package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// comparisons returns the translators of ONNX's comparison, logical and selection operators.
func comparisons() family {
	return family{
		"Equal":          compared("==", pairs{with(equal[float32]), with(equal[float64]), with(equal[int64]), with(equal[uint64])}),
		"Less":           compared("<", pairs{with(less[float32]), with(less[float64]), with(less[int64]), with(less[uint64])}),
		"LessOrEqual":    compared("<=", pairs{with(atMost[float32]), with(atMost[float64]), with(atMost[int64]), with(atMost[uint64])}),
		"Greater":        compared(">", pairs{with(more[float32]), with(more[float64]), with(more[int64]), with(more[uint64])}),
		"GreaterOrEqual": compared(">=", pairs{with(atLeast[float32]), with(atLeast[float64]), with(atLeast[int64]), with(atLeast[uint64])}),
		"And":            compared("and", pairs{Float: with(func(a, b float32) float32 { return a * b })}),
		"Or":             compared("or", pairs{Float: with(func(a, b float32) float32 { return max(a, b) })}),
		"Xor":            compared("xor", pairs{Float: with(func(a, b float32) float32 { return truth(a != b) })}),
		"Not": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			if err != nil {
				return err
			}
			v, err = g.mapped(v, "not", onnx.Bool, unary[float32, float32](func(x float32) float32 { return 1 - x }), Float)
			return g.result(n, v, err)
		},
		"Where": where,
	}
}

func equal[T number](a, b T) float32   { return truth(a == b) }
func less[T number](a, b T) float32    { return truth(a < b) }
func atMost[T number](a, b T) float32  { return truth(a <= b) }
func more[T number](a, b T) float32    { return truth(a > b) }
func atLeast[T number](a, b T) float32 { return truth(a >= b) }

func compared(name string, f pairs) func(g *graph, n *onnx.Node) error {
	return two(func(g *graph, a, b Value) (Value, error) { return g.pair(name, a, b, f, onnx.Bool) })
}

// where translates Where, which selects elements from two tensors of any type by a boolean condition.
func where(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	v, err := g.choose(in[0], in[1], in[2])
	return g.result(n, v, err)
}

func (g *graph) choose(by, a, b Value) (Value, error) {
	if a.Type != b.Type || by.Type != onnx.Bool {
		return Value{}, fmt.Errorf("operands of %v, %v and %v: want a boolean condition and two operands of the same type", by.Type, a.Type, b.Type)
	}
	to, err := common(by.Shape, a.Shape, b.Shape)
	if err != nil {
		return Value{}, err
	}
	h := max(a.Held, b.Held)
	if a, err = g.as(a, h); err != nil {
		return a, err
	}
	if b, err = g.as(b, h); err != nil {
		return b, err
	}
	run := chosen[float32]
	if h.Wide() {
		run = chosen[uint64]
	}
	shapes := []op.Shape{by.Shape, a.Shape, b.Shape}
	return g.copy("where", Value{Type: a.Type, Held: h, Shape: to}, fromTheEnd(shapes), run(to, shapes), []int{1, 2}, by, a, b)
}

func chosen[T number](to op.Shape, in []op.Shape) func(c *op.Call) {
	to, steps := flattened(to, strides(in[0], to), strides(in[1], to), strides(in[2], to))
	last := len(to) - 1
	n, stepBy, stepA, stepB := to[last], steps[0][last], steps[1][last], steps[2][last]
	return func(c *op.Call) {
		by, a, b, out := c.In[0].Data, numbers[T](c.In[1].Data), numbers[T](c.In[2].Data), numbers[T](c.Out.Data)
		rows(to, steps, func(at []int) {
			h, i, j := at[0], at[1], at[2]
			for k := range out[:n] {
				out[k] = b[j]
				if by[h] != 0 {
					out[k] = a[i]
				}
				h, i, j = h+stepBy, i+stepA, j+stepB
			}
			out = out[n:]
		})
	}
}
