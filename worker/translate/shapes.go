package translate

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// shapes returns the translators of the ONNX operators that change a tensor's shape or layout, but not its values.
func shapes() family {
	return family{
		"Identity": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			return g.result(n, v, err)
		},
		"Dropout": dropout,
		"Reshape": func(g *graph, n *onnx.Node) error {
			to, err := g.list(n, 1)
			if err != nil {
				return err
			}
			if v, err := g.in(n, 0); err == nil && g.widen && v.rows == first && len(to) > 0 && to[0] == 1 {
				to[0] = g.rows
			}
			return g.shaped(n, func(s op.Shape) (op.Shape, error) { return reshaped(s, to, integer(n, "allowzero", 0) != 0) })
		},
		"Flatten": func(g *graph, n *onnx.Node) error {
			return g.shaped(n, func(s op.Shape) (op.Shape, error) {
				a := integer(n, "axis", 1)
				if a < 0 {
					a += len(s)
				}
				if a < 0 || a > len(s) {
					return nil, fmt.Errorf("axis %d is out of range for a tensor with %d dimensions", integer(n, "axis", 1), len(s))
				}
				return op.Shape{s[:a].Size(), s[a:].Size()}, nil
			})
		},
		"Squeeze": func(g *graph, n *onnx.Node) error {
			axes, err := g.listOr(n, "axes", 1)
			if err != nil {
				return err
			}
			return g.shaped(n, func(s op.Shape) (op.Shape, error) { return squeezed(s, axes) })
		},
		"Unsqueeze": func(g *graph, n *onnx.Node) error {
			axes, err := g.listOr(n, "axes", 1)
			if err != nil {
				return err
			}
			return g.shaped(n, func(s op.Shape) (op.Shape, error) { return unsqueezed(s, axes) })
		},
		"Transpose": transpose,
		"Expand": func(g *graph, n *onnx.Node) error {
			x, err := g.in(n, 0)
			if err != nil {
				return err
			}
			to, err := g.list(n, 1)
			if err != nil {
				return err
			}
			full, err := common(x.Shape, op.Shape(to))
			if err != nil {
				return err
			}
			v, err := g.stretch(x, full)
			return g.result(n, v, err)
		},
	}
}

// dropout translates Dropout in inference mode: it returns its input and an all-true mask.
func dropout(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if has(n, 2) {
		if training, err := g.scalar(n, 2); err != nil || training != 0 {
			return fmt.Errorf("training_mode is not supported")
		}
	}
	if g.wants(n, 1) {
		ones := constantOf(onnx.Bool, nil, float32(1))
		mask, err := g.stretch(ones, x.Shape)
		if err != nil {
			return err
		}
		if err := g.name(n, 1, mask); err != nil {
			return err
		}
	}
	return g.name(n, 0, x)
}

// shaped translates a node that only reshapes its first operand. The function argument maps the operand's shape to
// the result's.
func (g *graph) shaped(n *onnx.Node, to func(s op.Shape) (op.Shape, error)) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	s, err := to(v.Shape)
	if err != nil {
		return err
	}
	v, err = g.reshape(v, s)
	return g.result(n, v, err)
}

// reshape returns v with another shape of the same size.
func (g *graph) reshape(v Value, to op.Shape) (Value, error) {
	if v.Shape.Equal(to) {
		return v, nil
	}
	if v.Shape.Size() != to.Size() {
		return v, fmt.Errorf("%v has %d elements, %v has %d", v.Shape, v.Shape.Size(), to, to.Size())
	}
	out := Value{Type: v.Type, Held: v.Held, Shape: to}
	if v.isConstant() {
		out.data = v.data
		return out, nil
	}
	if to.Size() == 0 {
		return out, fmt.Errorf("empty tensors are not supported: %v", to)
	}
	return g.run(op.Reshape{To: op.DimsOf(out.stored()...)}, out, nil, v)
}

func reshaped(s op.Shape, to []int, allowZero bool) (op.Shape, error) {
	out, open := op.Shape(slices.Clone(to)), -1
	known := 1
	for i, d := range out {
		switch {
		case d == 0 && !allowZero:
			if i >= len(s) {
				return nil, fmt.Errorf("the shape %v copies dimension %d of %v, which does not exist", to, i, s)
			}
			out[i] = s[i]
		case d == -1 && open < 0:
			open = i
			continue
		case d < 0:
			return nil, fmt.Errorf("invalid shape %v", to)
		}
		known *= out[i]
	}
	if open >= 0 {
		if known == 0 || s.Size()%known != 0 {
			return nil, fmt.Errorf("%v has %d elements, which don't fit into %v", s, s.Size(), to)
		}
		out[open] = s.Size() / known
	}
	return out, nil
}

func squeezed(s op.Shape, list []int) (op.Shape, error) {
	axes, err := axesOf(list, len(s))
	if err != nil {
		return nil, err
	}
	out := op.Shape{}
	for i, d := range s {
		switch listed := slices.Contains(axes, i); {
		case listed && d != 1:
			return nil, fmt.Errorf("axis %d of %v is not 1", i, s)
		case !listed && (d != 1 || list != nil):
			out = append(out, d)
		}
	}
	return out, nil
}

func unsqueezed(s op.Shape, list []int) (op.Shape, error) {
	out := make(op.Shape, len(s)+len(list))
	axes, err := axesOf(list, len(out))
	if err != nil {
		return nil, err
	}
	for i := range out {
		out[i] = 1
		if !slices.Contains(axes, i) {
			out[i], s = s[0], s[1:]
		}
	}
	return out, nil
}

func transpose(g *graph, n *onnx.Node) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	axes := integers(n, "perm")
	if axes == nil { // the default reverses the axes
		for i := len(v.Shape) - 1; i >= 0; i-- {
			axes = append(axes, i)
		}
	}
	v, err = g.transpose(v, axes...)
	return g.result(n, v, err)
}

func (g *graph) transpose(v Value, axes ...int) (Value, error) {
	if _, err := axesOf(axes, len(v.Shape)); err != nil || len(axes) != len(v.Shape) {
		return v, fmt.Errorf("%v is not a permutation of the axes of %v", axes, v.Shape)
	}
	if len(axes) < 2 {
		return v, nil
	}
	if v.Held.Wide() {
		axes = append(axes[:len(axes):len(axes)], len(axes))
	}
	return g.move(op.Transpose{Axes: op.DimsOf(axes...)}, v)
}

// stretch broadcasts v to a shape.
func (g *graph) stretch(v Value, to op.Shape) (Value, error) {
	if v.Shape.Equal(to) {
		return v, nil
	}
	if v.isConstant() && to.Size() == 0 {
		return Value{Type: v.Type, Held: v.Held, Shape: to, data: memory(0, v.Held)}, nil
	}
	full := make(op.Shape, len(to))
	for i := range full {
		full[i] = 1
		if i >= len(to)-len(v.Shape) {
			full[i] = v.Shape[i-len(to)+len(v.Shape)]
		}
	}
	v, err := g.reshape(v, full)
	if err != nil {
		return v, err
	}
	return g.move(op.Broadcast{To: op.DimsOf(stored(to, v.Held)...)}, v)
}
