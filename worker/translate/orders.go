package translate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// orders returns the translators of the ONNX operators that order elements by value, such as ArgMax and TopK.
func orders() family {
	return family{
		"ArgMax":  func(g *graph, n *onnx.Node) error { return g.best(n, 1) },
		"ArgMin":  func(g *graph, n *onnx.Node) error { return g.best(n, -1) },
		"TopK":    topK,
		"Hardmax": hardmax,
	}
}

// lines calls f for each vector along axis a of a tensor, with the vector's index, offset and stride.
func lines(s op.Shape, a int, f func(line, begin, step int)) {
	inner := s[a+1:].Size()
	for i := range s[:a].Size() * inner {
		f(i, i/inner*s[a]*inner+i%inner, inner)
	}
}

// best translates ArgMax if sign is 1, and ArgMin if sign is -1.
func (g *graph) best(n *onnx.Node, sign int) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	a, err := axis(integer(n, "axis", 0), len(x.Shape))
	if err != nil {
		return err
	}
	v, err := g.arg(x, a, sign, integer(n, "select_last_index", 0) != 0)
	if err == nil && integer(n, "keepdims", 1) == 0 {
		v, err = g.reshape(v, slices.Delete(slices.Clone(v.Shape), a, a+1))
	}
	return g.result(n, v, err)
}

// arg returns the argmax (sign 1) or argmin (sign -1) of x along axis a, which is kept with size 1. If last is set,
// ties go to the last index. Integers are compared as float64.
func (g *graph) arg(x Value, a, sign int, last bool) (Value, error) {
	if !floating(x.Type) && !isInteger(x.Type) {
		return x, fmt.Errorf("an operand of %v is not supported", x.Type)
	}
	x, err := g.as(x, Double)
	if err != nil {
		return x, err
	}
	out := Value{Type: onnx.Int64, Held: Whole, Shape: slices.Clone(x.Shape)}
	out.Shape[a] = 1
	run := func(c *op.Call) {
		in, out := numbers[float64](c.In[0].Data), numbers[int64](c.Out.Data)
		lines(x.Shape, a, func(line, begin, step int) {
			top := begin
			for k := 1; k < x.Shape[a]; k++ {
				at := begin + k*step
				if order := cmp.Compare(in[at], in[top]) * sign; order > 0 || order == 0 && last {
					top = at
				}
			}
			out[line] = int64((top - begin) / step)
		})
	}
	return g.compute("arg", out, [][]int{identity(len(x.Shape), a)}, run, x)
}

// topK translates TopK, which returns the sorted values and their indices.
func topK(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	k := integer(n, "k", 0)
	if has(n, 1) {
		count, err := g.scalar(n, 1)
		if err != nil {
			return err
		}
		k = int(count)
	}
	a, err := axis(integer(n, "axis", -1), len(x.Shape))
	if err != nil {
		return err
	}
	if k < 0 || k > x.Shape[a] || !floating(x.Type) && !isInteger(x.Type) {
		return fmt.Errorf("cannot take the top %d along axis %d of %v", k, a, x.Shape)
	}
	sign := 1
	if integer(n, "largest", 1) != 0 {
		sign = -1
	}
	reals, err := g.as(x, Double)
	if err != nil {
		return err
	}
	out := Value{Type: onnx.Int64, Held: Whole, Shape: slices.Clone(x.Shape)}
	out.Shape[a] = k
	run := func(c *op.Call) {
		in, out := numbers[float64](c.In[0].Data), numbers[int64](c.Out.Data)
		order := make([]int, x.Shape[a])
		lines(x.Shape, a, func(line, begin, step int) {
			sortFirst(order, k, func(i, j int) int { return cmp.Compare(in[begin+i*step], in[begin+j*step]) * sign })
			to := line/step*k*step + line%step
			for i, at := range order[:k] {
				out[to+i*step] = int64(at)
			}
		})
	}
	places, err := g.compute("order", out, [][]int{identity(len(x.Shape), a)}, run, reals)
	if err != nil {
		return err
	}
	v, err := g.elements(x, places, a)
	return errors.Join(err, g.name(n, 0, v), g.name(n, 1, places))
}

// hardmax translates Hardmax, which is 1 at the first maximum along an axis and 0 elsewhere.
func hardmax(g *graph, n *onnx.Node) error {
	return g.distribution(n, func(v Value, a int) (Value, error) {
		top, err := g.arg(v, a, 1, false)
		if err != nil {
			return v, err
		}
		line := make(op.Shape, len(v.Shape)-a)
		for i := range line {
			line[i] = 1
		}
		line[0] = v.Shape[a]
		list := make([]int64, v.Shape[a])
		for i := range list {
			list[i] = int64(i)
		}
		is, err := g.pair("==", top, constantOf(onnx.Int64, line, list...), pairs{Whole: with(equal[int64])}, onnx.Bool)
		if err != nil {
			return v, err
		}
		return g.cast(is, v.Type)
	})
}

// maxInsertionK is the largest k for which sortFirst uses insertion instead of a full sort.
const maxInsertionK = 64

// sortFirst is a partial, stable argsort. It fills order[:k] with the k indices below len(order) that compare sorts
// first.
func sortFirst(order []int, k int, compare func(i, j int) int) {
	if k > maxInsertionK {
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, compare)
		return
	}
	for i := range order {
		at := min(i, k)
		for ; at > 0 && compare(i, order[at-1]) < 0; at-- {
			if at < k {
				order[at] = order[at-1]
			}
		}
		if at < k {
			order[at] = i
		}
	}
}
