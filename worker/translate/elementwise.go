package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// mapped has run compute a number of each of v's. The result is of type t and held as h.
func (g *graph) mapped(v Value, name string, t onnx.Type, run func(c *op.Call), h Held) (Value, error) {
	return g.compute(name, Value{Type: t, Held: h, Shape: v.Shape}, fromTheEnd([]op.Shape{v.Shape}), run, v)
}

// bent has run compute f of each of v's fractions, which are held as h.
func (g *graph) bent(v Value, f curve, run func(c *op.Call), h Held) (Value, error) {
	out := Value{Type: v.Type, Held: h, Shape: v.Shape}
	return g.derive("function", out, fromTheEnd([]op.Shape{v.Shape}), run, f.gradient(h), v)
}

// unary computes f of each number.
func unary[From, To number](f func(x From) To) func(c *op.Call) {
	return func(c *op.Call) {
		x, out := numbers[From](c.In[0].Data), numbers[To](c.Out.Data)
		for i := range out {
			out[i] = f(x[i])
		}
	}
}

// common is the shape that shapes are repeated to, as numpy does.
func common(shapes ...op.Shape) (op.Shape, error) {
	most := 0
	for _, s := range shapes {
		most = max(most, len(s))
	}
	to := make(op.Shape, most)
	for i := range to {
		to[i] = 1
	}
	for _, s := range shapes {
		for i, d := range s {
			at := len(to) - len(s) + i
			switch {
			case to[at] == 1:
				to[at] = d
			case d != 1 && d != to[at]:
				return nil, fmt.Errorf("shapes %v don't fit", shapes)
			}
		}
	}
	return to, nil
}

// strides are those of a tensor of shape s that is repeated to the shape to: 0 where it is.
func strides(s, to op.Shape) []int {
	out := make([]int, len(to))
	step := 1
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] > 1 {
			out[len(to)-len(s)+i] = step
		}
		step *= s[i]
	}
	return out
}

// rows goes over a tensor of shape s and calls f for each run of its last axis with where several
// operands, each with its own strides, are then.
func rows(s op.Shape, strides [][]int, f func(at []int)) {
	if s.Size() == 0 {
		return
	}
	at, place := make([]int, len(strides)), make([]int, len(s))
	for {
		f(at)
		k := len(s) - 2
		for ; k >= 0; k-- {
			place[k]++
			for i, st := range strides {
				at[i] += st[k]
			}
			if place[k] < s[k] {
				break
			}
			for i, st := range strides {
				at[i] -= st[k] * s[k]
			}
			place[k] = 0
		}
		if k < 0 {
			return
		}
	}
}

// joined computes f of each pair of numbers of two operands that are repeated to the shape to.
func joined[From, To number](a, b, to op.Shape, f func(x, y From) To) func(c *op.Call) {
	to, steps := flattened(to, strides(a, to), strides(b, to))
	n := to[len(to)-1]
	stepA, stepB := steps[0][len(to)-1], steps[1][len(to)-1]
	return func(c *op.Call) {
		x, y, out := numbers[From](c.In[0].Data), numbers[From](c.In[1].Data), numbers[To](c.Out.Data)
		rows(to, steps, func(at []int) {
			i, j := at[0], at[1]
			for k := range out[:n] {
				out[k] = f(x[i], y[j])
				i, j = i+stepA, j+stepB
			}
			out = out[n:]
		})
	}
}

// vectors are combinations of float32 that go over a row at a time: with a row, or with one number.
var vectors = map[string]struct {
	row func(dst, x, y []float32)
	one func(dst, x []float32, y float32)
}{
	"+": {vec.Add, func(dst, x []float32, y float32) { vec.Affine(dst, x, 1, y) }},
	"-": {vec.Sub, func(dst, x []float32, y float32) { vec.Affine(dst, x, 1, -y) }},
	"*": {vec.Mul, vec.Scale},
}

// swift is joined for two float32 whose first goes through each row, and whose second does or is one
// number there; nil for others.
func swift(name string, a, b, to op.Shape) func(c *op.Call) {
	f, ok := vectors[name]
	to, steps := flattened(to, strides(a, to), strides(b, to))
	last := len(to) - 1
	n, stepA, stepB := to[last], steps[0][last], steps[1][last]
	if !ok || stepA != 1 || stepB > 1 || n < 16 {
		return nil
	}
	return func(c *op.Call) {
		x, y, out := c.In[0].Data, c.In[1].Data, c.Out.Data
		rows(to, steps, func(at []int) {
			if stepB == 1 {
				f.row(out[:n], x[at[0]:][:n], y[at[1]:][:n])
			} else {
				f.one(out[:n], x[at[0]:][:n], y[at[1]])
			}
			out = out[n:]
		})
	}
}

// flattened merges axes that all operands go through in one stride. There is always one.
func flattened(s op.Shape, strides ...[]int) (op.Shape, [][]int) {
	out, merged := op.Shape{}, make([][]int, len(strides))
	for i, d := range s {
		if d == 1 {
			continue
		}
		last, joins := len(out)-1, len(out) > 0
		for k, st := range strides {
			joins = joins && merged[k][last] == st[i]*d
		}
		if !joins {
			out, last = append(out, 1), last+1
			for k := range merged {
				merged[k] = append(merged[k], 0)
			}
		}
		out[last] *= d
		for k, st := range strides {
			merged[k][last] = st[i]
		}
	}
	if len(out) == 0 {
		out = op.Shape{1}
		for k := range merged {
			merged[k] = []int{0}
		}
	}
	return out, merged
}

// pairs computes a number of each pair, for each way to hold them. A nil one is not defined.
type pairs [4]func(a, b, to op.Shape) func(c *op.Call)

// with is one of pairs.
func with[From, To number](f func(x, y From) To) func(a, b, to op.Shape) func(c *op.Call) {
	return func(a, b, to op.Shape) func(c *op.Call) { return joined(a, b, to, f) }
}

// pair applies f to a and b, which have one type. The result is of type t: truth values are Float,
// all others are held as the operands are.
func (g *graph) pair(name string, a, b Value, f pairs, t onnx.Type) (Value, error) {
	if a.Type != b.Type {
		return Value{}, fmt.Errorf("operands of %v and %v: want one type", a.Type, b.Type)
	}
	to, err := common(a.Shape, b.Shape)
	if err != nil {
		return Value{}, err
	}
	h := max(a.Held, b.Held)
	if h == Float && whole(a.Type) {
		h = Whole // numbers of 8 bits have products of 16
	}
	if f[h] == nil {
		return Value{}, fmt.Errorf("operands of %v are not supported", a.Type)
	}
	if a, err = g.as(a, h); err != nil {
		return a, err
	}
	if b, err = g.as(b, h); err != nil {
		return b, err
	}
	out := Value{Type: t, Held: h, Shape: to}
	if t == onnx.Bool {
		out.Held = Float
	}
	run := f[h](a.Shape, b.Shape, to)
	if h == Float {
		if fast := swift(name, a.Shape, b.Shape, to); fast != nil {
			run = fast
		}
	}
	return g.derive(name, out, fromTheEnd([]op.Shape{a.Shape, b.Shape}), run, paired(name, h, a.Shape, b.Shape, to), a, b)
}
