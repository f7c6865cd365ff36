package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// mapped applies an element-wise kernel, given as the function run, to v. The result has ONNX type t and storage
// type h, and has no gradient.
func (g *graph) mapped(v Value, name string, t onnx.Type, run func(c *op.Call), h Held) (Value, error) {
	return g.compute(name, Value{Type: t, Held: h, Shape: v.Shape}, fromTheEnd([]op.Shape{v.Shape}), run, v)
}

// mapCurve is like mapped for a kernel that computes the differentiable function f. The result has the ONNX type of
// v and storage type h, and its gradient uses f's derivative.
func (g *graph) mapCurve(v Value, f curve, run func(c *op.Call), h Held) (Value, error) {
	out := Value{Type: v.Type, Held: h, Shape: v.Shape}
	return g.derive("function", out, fromTheEnd([]op.Shape{v.Shape}), run, f.gradient(h), v)
}

// unary returns a kernel that applies f to each element.
func unary[From, To number](f func(x From) To) func(c *op.Call) {
	return func(c *op.Call) {
		x, out := numbers[From](c.In[0].Data), numbers[To](c.Out.Data)
		for i := range out {
			out[i] = f(x[i])
		}
	}
}

// common returns the shape that shapes broadcast to, by NumPy's rules.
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
				return nil, fmt.Errorf("shapes %v cannot be broadcast together", shapes)
			}
		}
	}
	return to, nil
}

// strides returns the strides with which to read a tensor of shape s when it is broadcast to the second shape.
// Broadcast axes have stride 0.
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

// rows calls f for each vector along the last axis of shape s. It passes the vector's offset in each operand,
// according to that operand's strides.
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

// joined returns a kernel that applies f element-wise to two operands of shapes a and b, after broadcasting both to
// the result's shape.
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

// vectors holds SIMD float32 binary operations that combine a row with another row or with a scalar.
var vectors = map[string]struct {
	row func(dst, x, y []float32)
	one func(dst, x []float32, y float32)
}{
	"+": {vec.Add, func(dst, x []float32, y float32) { vec.Affine(dst, x, 1, y) }},
	"-": {vec.Sub, func(dst, x []float32, y float32) { vec.Affine(dst, x, 1, -y) }},
	"*": {vec.Mul, vec.Scale},
}

// vectorized returns a SIMD kernel for the named element-wise binary operation on float32, as a faster alternative
// to the function joined. The first operand must be contiguous along the last axis, and the second must be
// contiguous or broadcast. It returns nil if this fast path does not apply.
func vectorized(name string, a, b, to op.Shape) func(c *op.Call) {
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

// flattened merges adjacent axes that every operand traverses with a single stride. The result has at least one
// axis.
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

// pairs holds the kernel constructors of one element-wise binary operation, indexed by storage type (Held). The
// entry of an unsupported type is nil.
type pairs [4]func(a, b, to op.Shape) func(c *op.Call)

// with returns a kernel constructor, for use in a pairs table, that applies the binary function f element-wise with
// broadcasting.
func with[From, To number](f func(x, y From) To) func(a, b, to op.Shape) func(c *op.Call) {
	return func(a, b, to op.Shape) func(c *op.Call) { return joined(a, b, to, f) }
}

// pair applies the binary operation f element-wise to a and b, with broadcasting. The operands must have the same
// ONNX type, and the result has type t. A boolean result is stored as Float, and any other result like the
// operands.
func (g *graph) pair(name string, a, b Value, f pairs, t onnx.Type) (Value, error) {
	if a.Type != b.Type {
		return Value{}, fmt.Errorf("operands of %v and %v: want one type", a.Type, b.Type)
	}
	to, err := common(a.Shape, b.Shape)
	if err != nil {
		return Value{}, err
	}
	h := max(a.Held, b.Held)
	if h == Float && isInteger(a.Type) {
		h = Whole // products of 8-bit integers need 16 bits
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
		if fast := vectorized(name, a.Shape, b.Shape, to); fast != nil {
			run = fast
		}
	}
	return g.derive(name, out, fromTheEnd([]op.Shape{a.Shape, b.Shape}), run, paired(name, h, a.Shape, b.Shape, to), a, b)
}
