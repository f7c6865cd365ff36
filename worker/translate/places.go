package translate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// places returns the translators of the ONNX operators that rearrange the elements of a tensor, such as Tile and
// Pad.
func places() family {
	return family{
		"Tile": tile, "Pad": padNode, "DepthToSpace": depthToSpace, "SpaceToDepth": spaceToDepth,
		"Trilu": trilu, "EyeLike": eyeLike, "ReverseSequence": reverseSequence, "OneHot": oneHot,
	}
}

// tile translates Tile, which repeats its input along each axis.
func tile(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	repeats, err := g.list(n, 1)
	if err != nil {
		return err
	}
	if len(repeats) != len(x.Shape) {
		return fmt.Errorf("%d repeats for %v", len(repeats), x.Shape)
	}
	for a, count := range repeats {
		if count < 0 || count > maxIndexList/max(x.Shape[a], 1) {
			return fmt.Errorf("invalid repeat count %d for axis %d of %v", count, a, x.Shape)
		}
		if count == 1 {
			continue
		}
		list := make([]int, 0, count*x.Shape[a])
		for range count {
			list = append(list, identity(x.Shape[a])...)
		}
		if x, err = g.take(x, a, list); err != nil {
			return err
		}
	}
	return g.result(n, x, nil)
}

func padNode(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	pads, err := g.listOr(n, "pads", 1)
	if err != nil {
		return err
	}
	value := constantOf(onnx.Float32, nil, float(n, "value", 0))
	if has(n, 2) {
		if value, err = g.in(n, 2); err != nil {
			return err
		}
	}
	var listed []int
	if has(n, 3) {
		if listed, err = g.list(n, 3); err != nil {
			return err
		}
	}
	axes, err := axesOf(listed, len(x.Shape))
	if err != nil {
		return err
	}
	if listed == nil {
		axes = identity(len(x.Shape))
	}
	if len(pads) != 2*len(axes) {
		return fmt.Errorf("%d pads for %d axes of %v", len(pads), len(axes), x.Shape)
	}
	before, after := make([]int, len(x.Shape)), make([]int, len(x.Shape))
	for i, a := range axes {
		before[a], after[a] = pads[i], pads[len(axes)+i]
	}
	mode := text(n, "mode", "constant")
	if mode == "constant" {
		v, err := g.pad(x, before, after, value)
		return g.result(n, v, err)
	}
	for a, size := range x.Shape { // crop first, then pad
		cut := span{axis: a, start: max(-before[a], 0), step: 1, count: size + min(before[a], 0) + min(after[a], 0)}
		if cut.count < size {
			if cut.count < 1 {
				return fmt.Errorf("pads of %d and %d leave nothing of axis %d of %v", before[a], after[a], a, x.Shape)
			}
			if x, err = g.slice(x, cut); err != nil {
				return err
			}
			size, before[a], after[a] = cut.count, max(before[a], 0), max(after[a], 0)
		}
		if size+before[a]+after[a] > maxIndexList {
			return fmt.Errorf("pads of %d and %d are too large for axis %d of %v", before[a], after[a], a, x.Shape)
		}
		list := make([]int, 0, size)
		for k := -before[a]; k < size+after[a]; k++ {
			at, err := mirrored(mode, k, size)
			if err != nil {
				return err
			}
			list = append(list, at)
		}
		if before[a] != 0 || after[a] != 0 {
			if x, err = g.take(x, a, list); err != nil {
				return err
			}
		}
	}
	return g.result(n, x, nil)
}

// mirrored maps index k, which may be outside an axis of the given size, to the index that the padding mode reads.
func mirrored(mode string, k, size int) (int, error) {
	switch mode {
	case "edge":
		return min(max(k, 0), size-1), nil
	case "wrap":
		return ((k % size) + size) % size, nil
	case "reflect":
		if size == 1 {
			return 0, nil
		}
		turn := 2 * (size - 1)
		if k = (k%turn + turn) % turn; k >= size {
			k = turn - k
		}
		return k, nil
	}
	return 0, fmt.Errorf("unknown mode %s", mode)
}

// pad pads x with a constant value. Negative pads crop.
func (g *graph) pad(x Value, before, after []int, value Value) (Value, error) {
	value, err := g.cast(value, x.Type)
	if err != nil {
		return x, err
	}
	if value, err = g.as(value, x.Held); err != nil {
		return x, err
	}
	if value.Shape.Size() != 1 {
		return x, fmt.Errorf("the padding value has shape %v, want a scalar", value.Shape)
	}
	for a, size := range x.Shape {
		from, to := -before[a], size+after[a] // the result's range, in the indices of x
		borders := [2]int{max(min(to, 0)-from, 0), max(to-max(from, size), 0)}
		inner := span{axis: a, start: max(from, 0), step: 1, count: max(min(to, size)-max(from, 0), 0)}
		if inner.count < size {
			if x, err = g.slice(x, inner); err != nil {
				return x, err
			}
		}
		parts := []Value{x}
		for i, count := range borders {
			if count <= 0 {
				continue
			}
			s := slices.Clone(x.Shape)
			s[a] = count
			one, err := g.reshape(value, op.Shape{})
			if err != nil {
				return x, err
			}
			border, err := g.stretch(one, s)
			if err != nil {
				return x, err
			}
			parts = slices.Insert(parts, i*len(parts), border)
		}
		if len(parts) > 1 {
			if x, err = g.concat(a, parts...); err != nil {
				return x, err
			}
		}
	}
	return x, nil
}

// depthToSpace translates DepthToSpace, which rearranges channels into square spatial blocks.
func depthToSpace(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	b := integer(n, "blocksize", 0)
	if len(x.Shape) != 4 || b < 1 || x.Shape[1]%(b*b) != 0 {
		return fmt.Errorf("blocksize %d is invalid for shape %v", b, x.Shape)
	}
	rows, c, h, w := x.Shape[0], x.Shape[1]/(b*b), x.Shape[2], x.Shape[3]
	split, order := op.Shape{rows, b, b, c, h, w}, []int{0, 3, 4, 1, 5, 2}
	if text(n, "mode", "DCR") == "CRD" {
		split, order = op.Shape{rows, c, b, b, h, w}, []int{0, 1, 4, 2, 5, 3}
	}
	v, err := g.reorder(x, split, order, op.Shape{rows, c, h * b, w * b})
	return g.result(n, v, err)
}

func spaceToDepth(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	b := integer(n, "blocksize", 0)
	if len(x.Shape) != 4 || b < 1 || x.Shape[2]%b != 0 || x.Shape[3]%b != 0 {
		return fmt.Errorf("blocksize %d is invalid for shape %v", b, x.Shape)
	}
	rows, c, h, w := x.Shape[0], x.Shape[1], x.Shape[2]/b, x.Shape[3]/b
	order := []int{0, 3, 5, 1, 2, 4}
	if text(n, "mode", "DCR") == "CRD" {
		order = []int{0, 1, 3, 5, 2, 4}
	}
	v, err := g.reorder(x, op.Shape{rows, c, h, b, w, b}, order, op.Shape{rows, c * b * b, h, w})
	return g.result(n, v, err)
}

// reorder computes reshape(transpose(reshape(x, split), order), to).
func (g *graph) reorder(x Value, split op.Shape, order []int, to op.Shape) (Value, error) {
	x, err := g.reshape(x, split)
	if err == nil {
		x, err = g.transpose(x, order...)
	}
	if err == nil {
		x, err = g.reshape(x, to)
	}
	return x, err
}

// trilu translates Trilu, which keeps the upper or lower triangle of each matrix.
func trilu(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	k := 0.
	if has(n, 1) {
		if k, err = g.scalar(n, 1); err != nil {
			return err
		}
	}
	dims := len(x.Shape)
	if dims < 2 {
		return fmt.Errorf("an operand of shape %v: want matrices", x.Shape)
	}
	upper := integer(n, "upper", 1) != 0
	mask := diagonal(x.Shape[dims-2:], func(i, j int) bool {
		return upper && float64(j-i) >= k || !upper && float64(j-i) <= k
	})
	zero, err := g.cast(constantOf(onnx.Float32, nil, float32(0)), x.Type)
	if err != nil {
		return err
	}
	v, err := g.choose(mask, x, zero)
	return g.result(n, v, err)
}

// diagonal returns a boolean matrix that is true where f(i, j) is.
func diagonal(s op.Shape, f func(i, j int) bool) Value {
	list := allocate[float32](s...)
	for at := range list {
		list[at] = truth(f(at/s[1], at%s[1]))
	}
	return constantOf(onnx.Bool, s, list...)
}

func eyeLike(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	if len(x.Shape) != 2 {
		return fmt.Errorf("an operand of shape %v: want a matrix", x.Shape)
	}
	k := integer(n, "k", 0)
	v, err := g.cast(diagonal(x.Shape, func(i, j int) bool { return j == i+k }), onnx.Type(integer(n, "dtype", int(x.Type))))
	return g.result(n, v, err)
}

// reverseSequence translates ReverseSequence, which reverses a prefix of each sequence.
func reverseSequence(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x := in[0]
	times, batch := integer(n, "time_axis", 0), integer(n, "batch_axis", 1)
	if len(x.Shape) < 2 || times+batch != 1 || times < 0 || batch < 0 || len(in[1].Shape) != 1 || in[1].Shape[0] != x.Shape[batch] {
		return fmt.Errorf("sequences of shape %v do not match lengths of shape %v and time axis %d", x.Shape, in[1].Shape, times)
	}
	lengths, err := g.as(in[1], Whole)
	if err != nil {
		return err
	}
	steps, rows, inner := x.Shape[times], x.Shape[batch], x.stored()[2:].Size()
	stepT, stepB := inner, inner
	if times == 0 {
		stepT *= rows
	} else {
		stepB *= steps
	}
	run := func(c *op.Call) {
		x, out := c.In[0].Data, c.Out.Data
		for b, length := range numbers[int64](c.In[1].Data) {
			for t := range steps {
				from := t
				if int64(t) < length && length <= int64(steps) {
					from = int(length) - 1 - t
				}
				copy(out[t*stepT+b*stepB:][:inner], x[from*stepT+b*stepB:])
			}
		}
	}
	v, err := g.copy("reverse", Value{Type: x.Type, Held: x.Held, Shape: x.Shape}, [][]int{identity(len(x.Shape), times), {batch}}, run, []int{0}, x, lengths)
	return g.result(n, v, err)
}

// oneHot translates OneHot. Along a new axis, the result has the "on" value at each index and the "off" value
// elsewhere.
func oneHot(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	depth, err := g.scalar(n, 1)
	if err != nil {
		return err
	}
	if !(depth >= 1 && depth <= maxIndexList) || in[2].Shape.Size() != 2 {
		return errors.New("want a depth of 1 or more, and two values")
	}
	ids, err := g.cast(in[0], onnx.Int64)
	if err == nil {
		ids, err = g.as(ids, Whole)
	}
	if err != nil {
		return err
	}
	size := int(depth)
	a, err := axis(integer(n, "axis", -1), len(ids.Shape)+1)
	if err != nil {
		return err
	}
	ids, err = g.reshape(ids, slices.Insert(slices.Clone(ids.Shape), a, 1))
	if err != nil {
		return err
	}
	line := make(op.Shape, len(ids.Shape)-a)
	for i := range line {
		line[i] = 1
	}
	line[0] = size
	list := make([]int64, size)
	for i := range list {
		list[i] = int64(i)
	}
	hot, err := g.pair("hot", ids, constantOf(onnx.Int64, line, list...), pairs{Whole: with(func(id, place int64) float32 {
		return truth(id == place || id+int64(size) == place)
	})}, onnx.Bool)
	if err != nil {
		return err
	}
	var values [2]Value // off, on
	for i := range values {
		part, err := g.slice(in[2], span{axis: 0, start: i, step: 1, count: 1})
		if err == nil {
			values[i], err = g.reshape(part, op.Shape{})
		}
		if err != nil {
			return err
		}
	}
	v, err := g.choose(hot, values[1], values[0])
	return g.result(n, v, err)
}
