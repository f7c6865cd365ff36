package translate

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// elements returns the translators of the ONNX operators that gather or scatter elements at the indices in another
// tensor.
func elements() family {
	return family{
		"GatherElements": func(g *graph, n *onnx.Node) error {
			in, err := g.operands(n, 2)
			if err != nil {
				return err
			}
			a, err := axis(integer(n, "axis", 0), len(in[0].Shape))
			if err != nil {
				return err
			}
			v, err := g.elements(in[0], in[1], a)
			return g.result(n, v, err)
		},
		"GatherND":        gatherND,
		"Scatter":         scatterElements,
		"ScatterElements": scatterElements,
		"ScatterND":       scatterND,
	}
}

// elements implements GatherElements. Each result element is the element of x at the same index, except that the
// index along axis a comes from ids.
func (g *graph) elements(x, ids Value, a int) (Value, error) {
	if len(ids.Shape) != len(x.Shape) || !isInteger(ids.Type) {
		return x, fmt.Errorf("indices of shape %v and type %v are invalid for %v", ids.Shape, ids.Type, x.Shape)
	}
	for i, d := range ids.Shape {
		if i != a && d > x.Shape[i] {
			return x, fmt.Errorf("indices of shape %v are invalid for %v", ids.Shape, x.Shape)
		}
	}
	ids, err := g.as(ids, Whole)
	if err != nil {
		return x, err
	}
	steps, size := strides(x.Shape, x.Shape), x.Shape[a]
	along := x.Shape[a+1:].Size()
	run := func(c *op.Call) {
		narrow, wide := [2][]float32{c.In[0].Data, c.Out.Data}, [2][]uint64{numbers[uint64](c.In[0].Data), numbers[uint64](c.Out.Data)}
		ids := numbers[int64](c.In[1].Data)
		positions(ids, c.In[1].Shape[:len(steps)], steps, a, func(i, rest int) {
			at := rest + op.Position(ids[i], size)*along
			if x.Held.Wide() {
				wide[1][i] = wide[0][at]
			} else {
				narrow[1][i] = narrow[0][at]
			}
		})
	}
	ties := identity(len(x.Shape), a)
	return g.copy("elements", Value{Type: x.Type, Held: x.Held, Shape: ids.Shape}, [][]int{ties, identity(len(ids.Shape))}, run, []int{0}, x, ids)
}

// positions calls f for each element of an index tensor of shape s, for GatherElements and ScatterElements. It
// passes the element's flat index, and the offset of the same coordinates in a data tensor with strides steps, with
// the coordinate along axis a set to 0.
func positions(list []int64, s op.Shape, steps []int, a int, f func(i, rest int)) {
	for i := range list {
		rest, at := i, 0
		for k := len(s) - 1; k >= 0; k-- {
			if k != a {
				at += rest % s[k] * steps[k]
			}
			rest /= s[k]
		}
		f(i, at)
	}
}

// gatherND translates GatherND, which selects slices of x by index tuples.
func gatherND(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, batch := in[0], integer(n, "batch_dims", 0)
	ids, err := g.as(in[1], Whole)
	if err != nil {
		return err
	}
	if len(ids.Shape) < 1 || batch < 0 || batch >= len(ids.Shape) ||
		batch+ids.Shape[len(ids.Shape)-1] > len(x.Shape) || !x.Shape[:batch].Equal(ids.Shape[:batch]) {
		return fmt.Errorf("indices of shape %v are invalid for %v with %d batch dimensions", ids.Shape, x.Shape, batch)
	}
	depth := ids.Shape[len(ids.Shape)-1]
	to := slices.Concat(ids.Shape[:len(ids.Shape)-1], x.Shape[batch+depth:])
	inner, each := stored(x.Shape, x.Held)[batch+depth:].Size(), stored(x.Shape, x.Held)[batch:].Size()
	lists := ids.Shape[batch : len(ids.Shape)-1].Size()
	sizes := x.Shape[batch : batch+depth]
	run := func(c *op.Call) {
		places, out := numbers[int64](c.In[1].Data), c.Out.Data
		for i := 0; len(out) > 0; i++ {
			at := i / lists * each
			at += placeIn(places[i*depth:][:depth], sizes) * inner
			copy(out[:inner], c.In[0].Data[at:])
			out = out[inner:]
		}
	}
	ties := [][]int{none(len(x.Shape)), identity(len(ids.Shape), len(ids.Shape)-1)}
	for i := range batch {
		ties[0][i] = i
	}
	v, err := g.copy("gather parts", Value{Type: x.Type, Held: x.Held, Shape: to}, ties, run, []int{0}, x, ids)
	return g.result(n, v, err)
}

// placeIn returns the flat offset of an index tuple in a tensor with the given sizes.
func placeIn(list []int64, sizes op.Shape) int {
	at := 0
	for k, id := range list {
		at = at*sizes[k] + op.Position(id, sizes[k])
	}
	return at
}

// scatterReduction returns the function that combines a scattered value with the existing one, or nil to overwrite.
func scatterReduction(n *onnx.Node) (func(was, x float64) float64, error) {
	switch mode := text(n, "reduction", "none"); mode {
	case "none":
		return nil, nil
	case "add":
		return func(was, x float64) float64 { return was + x }, nil
	case "mul":
		return func(was, x float64) float64 { return was * x }, nil
	case "max":
		return func(was, x float64) float64 { return max(was, x) }, nil
	case "min":
		return func(was, x float64) float64 { return min(was, x) }, nil
	default:
		return nil, fmt.Errorf("unknown reduction %s", mode)
	}
}

// scatter implements the ONNX scatter operators. It writes updates into a copy of x. The callback (at) converts the
// indices in ids to offsets, and calls write with each destination offset in x and source offset in updates.
// Reductions are computed in float64.
func (g *graph) scatter(n *onnx.Node, x, ids, updates Value, ties [][]int, at func(ids []int64, write func(to, from int))) error {
	join, err := scatterReduction(n)
	if err != nil {
		return err
	}
	if x.Type != updates.Type {
		return fmt.Errorf("updates of type %v do not match data of type %v", updates.Type, x.Type)
	}
	h, t := max(x.Held, updates.Held), x.Type
	if join != nil {
		h = Double
	}
	if x, err = g.as(x, h); err != nil {
		return err
	}
	if updates, err = g.as(updates, h); err != nil {
		return err
	}
	if ids, err = g.as(ids, Whole); err != nil {
		return err
	}
	run := func(c *op.Call) {
		out, from := c.Out.Data, c.In[2].Data
		copy(out, c.In[0].Data)
		wideOut, wideFrom := numbers[uint64](out), numbers[uint64](from)
		reals, more := numbers[float64](out), numbers[float64](from)
		at(numbers[int64](c.In[1].Data), func(i, k int) {
			switch {
			case join != nil:
				reals[i] = join(reals[i], more[k])
			case h.Wide():
				wideOut[i] = wideFrom[k]
			default:
				out[i] = from[k]
			}
		})
	}
	out, back := Value{Type: t, Held: h, Shape: x.Shape}, gradient(nil)
	if join == nil {
		back = copied(run, out, []Value{x, ids, updates}, 0, 2)
	}
	v, err := g.derive("scatter", out, ties, run, back, x, ids, updates)
	if err == nil && join != nil {
		v.Type = onnx.Float64
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

func scatterElements(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	x, ids, updates := in[0], in[1], in[2]
	a, err := axis(integer(n, "axis", 0), len(x.Shape))
	if err != nil {
		return err
	}
	if len(ids.Shape) != len(x.Shape) || !ids.Shape.Equal(updates.Shape) {
		return fmt.Errorf("updates of shape %v do not match indices of shape %v and data of shape %v", updates.Shape, ids.Shape, x.Shape)
	}
	for i, d := range ids.Shape {
		if i != a && d > x.Shape[i] {
			return fmt.Errorf("indices of shape %v are invalid for %v", ids.Shape, x.Shape)
		}
	}
	steps, size, along, s := strides(x.Shape, x.Shape), x.Shape[a], x.Shape[a+1:].Size(), ids.Shape
	ties := identity(len(x.Shape), a)
	return g.scatter(n, x, ids, updates, [][]int{ties, ties, ties}, func(ids []int64, write func(to, from int)) {
		positions(ids, s, steps, a, func(i, rest int) { write(rest+op.Position(ids[i], size)*along, i) })
	})
}

func scatterND(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	x, ids, updates := in[0], in[1], in[2]
	if len(ids.Shape) < 1 || ids.Shape[len(ids.Shape)-1] > len(x.Shape) {
		return fmt.Errorf("indices of shape %v are invalid for %v", ids.Shape, x.Shape)
	}
	depth := ids.Shape[len(ids.Shape)-1]
	if want := slices.Concat(ids.Shape[:len(ids.Shape)-1], x.Shape[depth:]); !updates.Shape.Equal(want) {
		return fmt.Errorf("updates of shape %v at %v in %v: want %v", updates.Shape, ids.Shape, x.Shape, want)
	}
	inner, sizes := x.Shape[depth:].Size(), x.Shape[:depth]
	return g.scatter(n, x, ids, updates, nil, func(ids []int64, write func(to, from int)) {
		for i := 0; i*depth < len(ids); i++ {
			at := placeIn(ids[i*depth:][:depth], sizes) * inner
			for k := range inner {
				write(at+k, i*inner+k)
			}
		}
	})
}
