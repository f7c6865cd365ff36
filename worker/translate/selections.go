package translate

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// selections returns the translators of the ONNX operators that slice, split, gather and concatenate tensors.
func selections() family {
	return family{
		"Slice":  slice,
		"Split":  split,
		"Concat": concat,
		"Gather": gather,
	}
}

// A span is a strided range of one axis.
type span struct{ axis, start, step, count int }

func slice(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	var lists [4][]int // starts, ends, axes, steps
	for i, name := range []string{"starts", "ends", "axes", "steps"} {
		if lists[i], err = g.listOr(n, name, i+1); err != nil {
			return err
		}
	}
	spans, err := spansOf(x.Shape, lists[0], lists[1], lists[2], lists[3])
	if err != nil {
		return err
	}
	for _, s := range spans {
		if x, err = g.slice(x, s); err != nil {
			return err
		}
	}
	return g.result(n, x, nil)
}

func spansOf(shape op.Shape, starts, ends, axes, steps []int) (spans []span, err error) {
	if len(starts) != len(ends) || axes != nil && len(axes) != len(starts) || steps != nil && len(steps) != len(starts) {
		return nil, fmt.Errorf("starts %v, ends %v, axes %v and steps %v differ in length", starts, ends, axes, steps)
	}
	for i := range starts {
		s := span{axis: i, step: 1}
		if axes != nil {
			s.axis = axes[i]
		}
		if steps != nil {
			s.step = steps[i]
		}
		if s.axis, err = axis(s.axis, len(shape)); err != nil {
			return nil, err
		}
		if s.step == 0 {
			return nil, errors.New("a step must not be 0")
		}
		size := shape[s.axis]
		within := func(v, least, most int) int {
			if v < 0 {
				v += size
			}
			return min(max(v, least), most)
		}
		if s.step > 0 {
			s.start = within(starts[i], 0, size)
			s.count = (within(ends[i], 0, size) - s.start + s.step - 1) / s.step
		} else {
			s.start = within(starts[i], 0, size-1)
			s.count = (s.start - within(ends[i], -1, size-1) - s.step - 1) / -s.step
		}
		s.count = max(s.count, 0)
		spans = append(spans, s)
	}
	return spans, nil
}

func (g *graph) slice(x Value, s span) (Value, error) {
	size := x.Shape[s.axis]
	switch {
	case s.count == size && s.step == 1:
		return x, nil
	case s.step > 0 && s.count > 0:
		return g.move(op.Slice{Axis: s.axis, Start: s.start, End: s.start + (s.count-1)*s.step + 1, Step: s.step}, x)
	}
	places := make([]int, s.count)
	for i := range places {
		places[i] = s.start + i*s.step
	}
	return g.take(x, s.axis, places)
}

// take selects the slices of x at the given indices along axis a. A negative index gives zeros.
func (g *graph) take(x Value, a int, places []int) (Value, error) {
	out := Value{Type: x.Type, Held: x.Held, Shape: append(op.Shape{}, x.Shape...)}
	out.Shape[a] = len(places)
	inner, size := out.stored()[a+1:].Size(), x.Shape[a]
	run := func(c *op.Call) {
		out := c.Out.Data
		for x := c.In[0].Data; len(x) > 0 && len(out) > 0; x = x[size*inner:] {
			for _, k := range places {
				if k < 0 {
					clear(out[:inner])
				} else {
					copy(out[:inner], x[k*inner:])
				}
				out = out[inner:]
			}
		}
	}
	return g.copy("take", out, [][]int{identity(len(x.Shape), a)}, run, []int{0}, x)
}

func split(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	a, err := axis(integer(n, "axis", 0), len(x.Shape))
	if err != nil {
		return err
	}
	sizes, err := g.listOr(n, "split", 1)
	if err != nil {
		return err
	}
	if sizes == nil {
		part := (x.Shape[a] + len(n.Out) - 1) / len(n.Out)
		for left := x.Shape[a]; len(sizes) < len(n.Out); left -= part {
			sizes = append(sizes, max(min(part, left), 0))
		}
	}
	if len(sizes) != len(n.Out) || total(sizes) != x.Shape[a] {
		return fmt.Errorf("cannot split into %d outputs of sizes %v along axis %d of %v", len(n.Out), sizes, a, x.Shape)
	}
	at := 0
	for i, size := range sizes {
		if g.wants(n, i) {
			part, err := g.slice(x, span{axis: a, start: at, step: 1, count: size})
			if err != nil {
				return err
			}
			if err := g.name(n, i, part); err != nil {
				return err
			}
		}
		at += size
	}
	return nil
}

func concat(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, max(len(n.In), 1))
	if err != nil {
		return err
	}
	a, err := axis(integer(n, "axis", 0), len(in[0].Shape))
	if err != nil {
		return err
	}
	v, err := g.concat(a, in...)
	return g.result(n, v, err)
}

// concat concatenates tensors of the same type along an axis.
func (g *graph) concat(a int, in ...Value) (Value, error) {
	h := Float
	for _, v := range in {
		if v.Type != in[0].Type {
			return v, fmt.Errorf("operands of %v and %v: want one type", in[0].Type, v.Type)
		}
		h = max(h, v.Held)
	}
	var full []Value
	for _, v := range in {
		if len(v.Shape) == len(in[0].Shape) && v.Shape[a] == 0 {
			continue
		}
		v, err := g.as(v, h)
		if err != nil {
			return v, err
		}
		full = append(full, v)
	}
	switch len(full) {
	case 0:
		return in[0], nil
	case 1:
		return full[0], nil
	}
	return g.move(op.Concat{Axis: a}, full...)
}

// gather translates Gather, which selects slices of x by integer indices.
func gather(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, ids := in[0], in[1]
	a, err := axis(integer(n, "axis", 0), len(x.Shape))
	if err != nil {
		return err
	}
	if !isInteger(ids.Type) {
		return fmt.Errorf("input 1 is %v, want integers", ids.Type)
	}
	to := append(append(append(op.Shape{}, x.Shape[:a]...), ids.Shape...), x.Shape[a+1:]...)
	if ids.isConstant() {
		if ids, err = g.as(ids, Whole); err != nil {
			return err
		}
		places := allocate[int](ids.Shape...)
		for i, k := range numbers[int64](ids.data) {
			if places[i], err = axis(int(k), x.Shape[a]); err != nil {
				return fmt.Errorf("index %d is out of range for axis %d of %v", k, a, x.Shape)
			}
		}
		v, err := g.take(x, a, places)
		if err == nil {
			v, err = g.reshape(v, to)
		}
		return g.result(n, v, err)
	}
	v, err := g.lookUp(x, ids, a, to)
	return g.result(n, v, err)
}

// lookUp gathers slices of x along axis a, at indices that are known only at run time. An index that is out of
// range is reported as an error in the inference request.
func (g *graph) lookUp(x, ids Value, a int, to op.Shape) (Value, error) {
	ids, err := g.as(ids, Whole)
	if err != nil {
		return ids, err
	}
	size, inner := x.Shape[a], stored(x.Shape, x.Held)[a+1:].Size()
	run := func(c *op.Call) {
		out := c.Out.Data
		for x := c.In[0].Data; len(out) > 0; x = x[size*inner:] {
			for _, k := range numbers[int64](c.In[1].Data) {
				at := op.Position(k, size) * inner
				copy(out[:inner], x[at:])
				out = out[inner:]
			}
		}
	}
	ties := [][]int{identity(len(x.Shape)), make([]int, len(ids.Shape))}
	for i := range x.Shape {
		switch {
		case i == a:
			ties[0][i] = free
		case i > a:
			ties[0][i] += len(ids.Shape) - 1
		}
	}
	for i := range ids.Shape {
		ties[1][i] = a + i
	}
	back := only(func(c *op.Call) { // tables are large, so touch only the rows that were looked up
		given := c.In[0].Data
		for to := c.Out.Data; len(given) > 0; to = to[size*inner:] {
			for _, k := range numbers[int64](c.In[1].Data) {
				addScaled(to[op.Position(k, size)*inner:], 1, given[:inner], 1)
				given = given[inner:]
			}
		}
	}, 1)
	return g.derive("gather", Value{Type: x.Type, Held: x.Held, Shape: to}, ties, run, back, x, ids)
}

func total(sizes []int) (sum int) {
	for _, n := range sizes {
		sum += n
	}
	return sum
}
