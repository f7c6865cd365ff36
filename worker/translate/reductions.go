package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// reductions returns the translators of the ONNX operators that reduce over axes, such as ReduceSum.
func reductions() family {
	f := family{"ReduceMean": reduceMean, "ReduceSum": reduceSum}
	for name, r := range map[string]reduction{
		"ReduceMax":       greatest,
		"ReduceMin":       {join: func(sum, x float64) float64 { return min(sum, x) }, from: math.Inf(1), slope: greatest.slope, picks: true},
		"ReduceProd":      {join: func(sum, x float64) float64 { return sum * x }, from: 1},
		"ReduceL1":        norm1,
		"ReduceL2":        norm2,
		"ReduceSumSquare": {join: norm2.join, slope: func(x, _ float64) float64 { return 2 * x }},
		"ReduceLogSum":    logSum,
	} {
		f[name] = func(g *graph, n *onnx.Node) error {
			x, axes, keep, err := g.reduced(n)
			if err != nil {
				return err
			}
			v, err := g.reduce(x, axes, keep, r)
			return g.result(n, v, err)
		}
	}
	return f
}

// A reduction defines a reduction over axes, such as a sum or a norm. It starts with the initial value in the field
// from, accumulates elements with the function join, and applies the function in the field after, if set, to the
// total.
type reduction struct {
	join  func(sum, x float64) float64
	from  float64
	after func(sum float64) float64
	slope func(x, result float64) float64 // nil if the gradient is not implemented
	picks bool                            // the result is one of the elements, and ties share its gradient
}

// Reductions that several ONNX operators share: maximum, L1 norm, L2 norm and log of the sum.
var (
	greatest = reduction{
		join: larger[float64], from: math.Inf(-1), picks: true,
		slope: func(x, result float64) float64 { return either(x == result, 1, 0) },
	}
	norm1 = reduction{
		join:  func(sum, x float64) float64 { return sum + math.Abs(x) },
		slope: func(x, _ float64) float64 { return sign(x) },
	}
	norm2 = reduction{
		join: func(sum, x float64) float64 { return sum + x*x }, after: math.Sqrt,
		slope: func(x, norm float64) float64 { return either(norm == 0, 0, x/norm) },
	}
	logSum = reduction{join: add[float64], after: math.Log, slope: func(_, log float64) float64 { return math.Exp(-log) }}
)

// sumBy returns the reduction that sums and then divides by count.
func sumBy(count int) reduction {
	return reduction{
		join: add[float64], after: func(sum float64) float64 { return sum / float64(count) },
		slope: func(_, _ float64) float64 { return 1 / float64(count) },
	}
}

// reduced returns the operand, axes and keepdims setting of a reduction node. By default, no axes means all axes.
func (g *graph) reduced(n *onnx.Node) (x Value, axes []int, keep bool, err error) {
	if x, err = g.in(n, 0); err != nil {
		return x, nil, false, err
	}
	if axes, err = g.listOr(n, "axes", 1); err != nil {
		return x, nil, false, err
	}
	if len(axes) == 0 && integer(n, "noop_with_empty_axes", 0) == 0 {
		axes = make([]int, len(x.Shape))
		for i := range axes {
			axes[i] = i
		}
	}
	axes, err = axesOf(axes, len(x.Shape))
	return x, axes, integer(n, "keepdims", 1) != 0, err
}

func reduceSum(g *graph, n *onnx.Node) error {
	x, axes, keep, err := g.reduced(n)
	if err != nil {
		return err
	}
	v, err := g.sum(x, axes, keep)
	return g.result(n, v, err)
}

func (g *graph) sum(x Value, axes []int, keep bool) (Value, error) {
	if x.Type == onnx.Float32 && len(axes) > 0 {
		return g.apply(op.Sum{Axes: op.DimsOf(axes...), Keep: keep}, x)
	}
	return g.reduce(x, axes, keep, sumBy(1))
}

func reduceMean(g *graph, n *onnx.Node) error {
	x, axes, keep, err := g.reduced(n)
	if err != nil {
		return err
	}
	v, err := g.mean(x, axes, keep)
	return g.result(n, v, err)
}

func (g *graph) mean(x Value, axes []int, keep bool) (Value, error) {
	count := 1
	for _, a := range axes {
		count *= x.Shape[a]
	}
	if x.Type == onnx.Float32 && len(axes) > 0 {
		sum, err := g.sum(x, axes, keep)
		if err != nil {
			return sum, err
		}
		return g.apply(op.Scale{By: 1 / float32(count)}, sum)
	}
	return g.reduce(x, axes, keep, sumBy(count))
}

// reduce reduces x over axes in float64. Integers are exact only below 2⁵³.
func (g *graph) reduce(x Value, axes []int, keep bool, r reduction) (Value, error) {
	t := x.Type
	if !floating(t) && !isInteger(t) {
		return x, fmt.Errorf("an operand of %v is not supported", t)
	}
	x, err := g.as(x, Double)
	if err != nil {
		return x, err
	}
	out := Value{Type: onnx.Float64, Held: Double, Shape: op.Shape{}}
	kept := append(op.Shape{}, x.Shape...)
	for _, a := range axes {
		kept[a] = 1
	}
	ties := none(len(x.Shape))
	gone := make([]bool, len(x.Shape))
	for _, a := range axes {
		gone[a] = true
	}
	for i, d := range x.Shape {
		switch {
		case !gone[i]:
			ties[i] = len(out.Shape)
			out.Shape = append(out.Shape, d)
		case keep:
			out.Shape = append(out.Shape, 1)
		}
	}
	whole, steps := flattened(x.Shape, strides(x.Shape, x.Shape), strides(kept, x.Shape))
	last := len(whole) - 1
	n, stepX, stepOut := whole[last], steps[0][last], steps[1][last]
	run := func(c *op.Call) {
		x, out := numbers[float64](c.In[0].Data), numbers[float64](c.Out.Data)
		for i := range out {
			out[i] = r.from
		}
		rows(whole, steps, func(at []int) {
			i, j := at[0], at[1]
			for range n {
				out[j] = r.join(out[j], x[i])
				i, j = i+stepX, j+stepOut
			}
		})
		for i := range out {
			if r.after != nil {
				out[i] = r.after(out[i])
			}
		}
	}
	x.Type = onnx.Float64
	v, err := g.derive("reduce", out, [][]int{ties}, run, r.gradient(whole, steps), x)
	if err != nil {
		return v, err
	}
	return g.cast(v, t)
}
