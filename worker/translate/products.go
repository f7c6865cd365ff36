package translate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// products returns the translators of ONNX's Gemm and MatMul operators.
func products() family {
	return family{
		"Gemm": gemmNode,
		"MatMul": func(g *graph, n *onnx.Node) error {
			x, w, err := g.factors(n, false)
			if err != nil {
				return err
			}
			if done, err := g.biased(n, x, w); done || err != nil {
				return err
			}
			v, err := g.matmul(x, w)
			return g.result(n, v, err)
		},
	}
}

// factors returns the two matrices that node n multiplies. If w is packed, it is already transposed as n requires.
func (g *graph) factors(n *onnx.Node, transposed bool) (x, w Value, err error) {
	if x, err = g.in(n, 0); err != nil {
		return x, w, err
	}
	w, ok := g.weight(n, transposed)
	if !ok {
		w, err = g.in(n, 1)
	}
	return x, w, err
}

// gemmNode translates Gemm. It uses op.Linear if the node has the form of a linear layer.
func gemmNode(g *graph, n *onnx.Node) error {
	transposed := integer(n, "transB", 0) != 0
	x, w, err := g.factors(n, transposed)
	if err != nil {
		return err
	}
	if len(x.Shape) != 2 || len(w.Shape) != 2 {
		return fmt.Errorf("a product of %v and %v: want two matrices", x.Shape, w.Shape)
	}
	if integer(n, "transA", 0) != 0 {
		if x, err = g.transpose(x, 1, 0); err != nil {
			return err
		}
	}
	alpha, beta := float(n, "alpha", 1), float(n, "beta", 1)
	if transposed && !w.packed {
		if w.parameter && alpha == 1 && beta == 1 {
			if done, err := g.linearTransposed(n, x, w); done || err != nil {
				return err
			}
		}
		if w, err = g.transpose(w, 1, 0); err != nil { // a constant is transposed only once
			return err
		}
	}
	if has(n, 2) && beta != 0 {
		bias, err := g.in(n, 2)
		if err != nil {
			return err
		}
		if x.Type == onnx.Float32 && alpha == 1 && beta == 1 && bias.weight() && bias.Shape.Size() == w.Shape[1] {
			return g.linear(n, op.Linear{}, x, w, bias)
		}
		v, err := g.matmul(x, w)
		if err == nil {
			v, err = g.scale(v, alpha)
		}
		if err == nil {
			bias, err = g.scale(bias, beta)
		}
		if err == nil {
			v, err = combinations["+"](g, v, bias)
		}
		return g.result(n, v, err)
	}
	if x.Type == onnx.Float32 && alpha == 1 {
		return g.linear(n, op.Linear{}, x, w)
	}
	v, err := g.matmul(x, w)
	if err == nil {
		v, err = g.scale(v, alpha)
	}
	return g.result(n, v, err)
}

// linearTransposed translates a Gemm with transB whose weight w is trainable. It uses w in its stored out × in
// layout, to avoid a transpose in every step. It returns done = false if the node's bias is not a vector with one
// element per output.
func (g *graph) linearTransposed(n *onnx.Node, x, w Value) (done bool, err error) {
	if !has(n, 2) {
		return true, g.linear(n, op.Linear{TransB: true}, x, w)
	}
	bias, err := g.in(n, 2)
	if err != nil || !bias.Shape.Equal(w.Shape[:1]) {
		return false, err
	}
	return true, g.linear(n, op.Linear{TransB: true}, x, w, bias)
}

// linear translates node n as the op.Linear o of x, w and an optional bias. It fuses a following Relu node into the
// operator.
func (g *graph) linear(n *onnx.Node, o op.Linear, x, w Value, bias ...Value) error {
	in := []Value{x, w}
	for _, b := range bias {
		b, err := g.reshape(b, op.Shape{b.Shape.Size()})
		if err != nil {
			return err
		}
		o.Bias, in = true, append(in, b)
	}
	if next := g.follower(n, "Relu"); next != nil {
		o.ReLU = true
		v, err := g.applyLinear(o, in...)
		return g.absorb(n, next, v, err)
	}
	v, err := g.applyLinear(o, in...)
	return g.result(n, v, err)
}

func (g *graph) scale(v Value, by float32) (Value, error) {
	if by == 1 {
		return v, nil
	}
	return g.each(v, op.Scale{By: by}, times(float64(by)), nil)
}

// matmul implements MatMul. It uses op.Linear if b is a single matrix, and a batched product otherwise. A vector is
// treated as a matrix with one row or column, and that dimension is removed from the result.
func (g *graph) matmul(a, b Value) (Value, error) {
	if len(a.Shape) == 0 || len(b.Shape) == 0 {
		return a, fmt.Errorf("a product of %v and %v: want matrices", a.Shape, b.Shape)
	}
	var err error
	row, column := len(a.Shape) == 1, len(b.Shape) == 1
	if row {
		if a, err = g.reshape(a, op.Shape{1, a.Shape[0]}); err != nil {
			return a, err
		}
	}
	if column {
		if b, err = g.reshape(b, op.Shape{b.Shape[0], 1}); err != nil {
			return b, err
		}
	}
	v, err := g.matrices(a, b)
	if err != nil || !row && !column {
		return v, err
	}
	to := append(op.Shape{}, v.Shape...)
	if column {
		to = to[:len(to)-1]
	}
	if row {
		at := len(v.Shape) - 2
		to = append(to[:at], to[at+1:]...)
	}
	return g.reshape(v, to)
}

func (g *graph) matrices(a, b Value) (Value, error) {
	t := a.Type
	if t != b.Type {
		return a, fmt.Errorf("operands of %v and %v: want one type", a.Type, b.Type)
	}
	if a.Shape[len(a.Shape)-1] != b.Shape[len(b.Shape)-2] {
		return a, fmt.Errorf("a product of %v and %v: sizes don't match", a.Shape, b.Shape)
	}
	if t == onnx.Float32 && len(b.Shape) == 2 {
		return g.applyLinear(op.Linear{}, a, b)
	}
	outer, err := common(a.Shape[:len(a.Shape)-2], b.Shape[:len(b.Shape)-2])
	if err != nil {
		return a, err
	}
	if a, err = g.stretch(a, append(outer[:len(outer):len(outer)], a.Shape[len(a.Shape)-2:]...)); err != nil {
		return a, err
	}
	if b, err = g.stretch(b, append(outer[:len(outer):len(outer)], b.Shape[len(b.Shape)-2:]...)); err != nil {
		return b, err
	}
	if t == onnx.Float32 {
		return g.apply(op.Product{}, a, b)
	}
	return g.product(a, b)
}

// product multiplies matrices of types other than float32.
func (g *graph) product(a, b Value) (Value, error) {
	h := max(a.Held, b.Held)
	if isInteger(a.Type) {
		h = max(h, Whole)
	}
	t := a.Type
	if floating(t) {
		h = Double
	}
	a, err := g.as(a, h)
	if err != nil {
		return a, err
	}
	if b, err = g.as(b, h); err != nil {
		return b, err
	}
	dims := len(a.Shape)
	out := Value{Type: t, Held: h, Shape: append(append(op.Shape{}, a.Shape[:dims-1]...), b.Shape[dims-1])}
	run := multiply[float64]
	switch h {
	case Whole:
		run = multiply[int64]
	case Natural:
		run = multiply[uint64]
	}
	m, k, n := a.Shape[dims-2], a.Shape[dims-1], b.Shape[dims-1]
	v, err := g.compute("product", out, productTies([]op.Shape{a.Shape, b.Shape}), run(m, k, n), a, b)
	if err != nil {
		return v, err
	}
	if floating(t) {
		v.Type = onnx.Float64
		return g.cast(v, t)
	}
	return g.narrow(v)
}

func multiply[T number](m, k, n int) func(c *op.Call) {
	return func(c *op.Call) {
		a, b, out := numbers[T](c.In[0].Data), numbers[T](c.In[1].Data), numbers[T](c.Out.Data)
		for ; len(out) > 0; a, b, out = a[m*k:], b[k*n:], out[m*n:] {
			clear(out[:m*n])
			for i := range m {
				row := out[i*n:][:n]
				for j, x := range a[i*k:][:k] {
					for c, y := range b[j*n:][:n] {
						row[c] += x * y
					}
				}
			}
		}
	}
}

// biased fuses a MatMul by a single matrix with the Add of a bias that follows it, if there is one.
func (g *graph) biased(n *onnx.Node, x, w Value) (done bool, err error) {
	if x.Type != onnx.Float32 || w.Type != onnx.Float32 || len(x.Shape) < 2 || len(w.Shape) != 2 {
		return false, nil
	}
	plus := g.reader(n.Out[0], "Add")
	if plus == nil || len(plus.In) != 2 {
		return false, nil
	}
	bias, err := g.value(plus.In[1-slices.Index(plus.In, n.Out[0])])
	if err != nil || !bias.weight() || !bias.Shape.Equal(op.Shape{w.Shape[1]}) || bias.Type != onnx.Float32 {
		return false, nil
	}
	o := op.Linear{Bias: true}
	last := plus
	if relu := g.reader(plus.Out[0], "Relu"); relu != nil {
		o.ReLU, last = true, relu
	}
	v, err := g.applyLinear(o, x, w, bias)
	if err != nil {
		return false, err
	}
	g.done[plus], g.done[last] = true, true
	return true, errors.Join(g.name(plus, 0, v), g.name(last, 0, v))
}
