package nn

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// Division says how a parameter is divided among the parts of a model (worker.State.Split).
type Division struct {
	Axis   int // along which it is cut
	Blocks int // matrices that lie side by side along Axis, such as q, k and v, and are each cut; 0 means 1
	Heads  int // of a block: a part gets whole ones, and more parts are refused; 0 lets it be cut anywhere
}

// Part is a Param of which each part of a divided model has a piece. The initial values are those of
// the whole parameter, cut, and so is the Value's Shape the whole's. In a model that is not divided it is
// Param, and also where Axis is too short for all parts.
func (b *Builder) Part(name string, initial Init, d Division, shape ...int) Value {
	return b.tensor(Param, name, initial, shape, false, b.layout(name, d, shape)).Value
}

// layout is how a value lies across the parts. Along its axis it is blocks, each of so many units, and
// the parts share the units out. The zero layout is that of a value that all parts have whole.
type layout struct {
	axis   int
	blocks op.Dims
	units  int
}

func (l layout) divided() bool { return l.units > 0 }

// along is the same division of another axis.
func (l layout) along(axis int) layout {
	if l.divided() {
		l.axis = axis
	}
	return l
}

// even reports whether a parameter can be cut like this: all blocks have one size.
func (l layout) even() bool { return len(slices.Compact(l.blocks.List())) == 1 }

// plain reports whether a part is one run of the axis.
func (l layout) plain(axis int) bool { return l.axis == axis && len(l.blocks.List()) == 1 }

// mostBlocks is how many op.Dims holds.
const mostBlocks = 8

// layout is what d makes of a tensor. It checks d in a whole model too, so that Split finds no new fault.
func (b *Builder) layout(name string, d Division, s Shape) layout {
	blocks := max(d.Blocks, 1)
	if d.Axis < 0 || d.Axis >= len(s) || d.Heads < 0 || blocks > mostBlocks || s[d.Axis]%(blocks*max(d.Heads, 1)) != 0 {
		b.Fail("%s of %s can't be divided as %+v: want one of its axes, whose size is a multiple of Blocks × Heads, and at most %d Blocks", name, s.By(), d, mostBlocks)
	}
	length := s[d.Axis] / blocks
	units := cmp.Or(d.Heads, length)
	if d.Heads > 0 && d.Heads < b.parts {
		b.Fail("%d parts are more than its %d heads, counting those that share their keys as one: set Split to %[2]d or less", b.parts, d.Heads)
	}
	if b.parts < 2 || units < b.parts {
		return layout{}
	}
	return layout{d.Axis, op.DimsOf(slices.Repeat([]int{length}, blocks)...), units}
}

// keep is the operator that takes this part of a whole value.
func (d *description) keep(l layout) op.Keep {
	from, to := cut.Share(l.units, d.part, d.parts)
	return op.Keep{Axis: l.axis, Blocks: l.blocks, Units: l.units, From: from, To: to}
}

// cut is this part of a tensor whose layout is even.
func (d *description) cut(l layout, whole Shape) cut.Cut {
	if !l.divided() {
		return cut.Cut{}
	}
	blocks := l.blocks.List()
	return cut.Even(whole, l.axis, len(blocks), blocks[0]/l.units, d.part, d.parts)
}

// piece asks the backend for this part of a tensor. Only while it is filled does the whole exist.
func (b *Builder) piece(k Kind, name string, s Shape, l layout, fill func(to []float32)) Value {
	if !l.divided() {
		of, err := b.to.Tensor(k, name, s, fill)
		return b.value(s, of, err)
	}
	c := b.cut(l, s)
	b.cuts[name] = c
	of, err := b.to.Tensor(k, name, c.Shape(), func(to []float32) {
		whole := make([]float32, s.Size())
		fill(whole)
		for r := range c.Runs(0, len(to)) {
			copy(to[r.Part:][:r.Len], whole[r.Whole:])
		}
	})
	return b.value(c.Shape(), of, err).partOf(s, l)
}

// noteWhole remembers a layer with a matrix or filters that each part has all of.
func (b *Builder) noteWhole(name string, s Shape) {
	if layer := cmp.Or(b.path, name); b.parts > 1 && len(s) > 1 && !isAdapter(b.name(name)) && !slices.Contains(b.uncut, layer) {
		b.uncut = append(b.uncut, layer)
	}
}

// Divided reports whether each part of the model has only a piece of v. Its Shape is the whole's.
func (v Value) Divided() bool { return v.layout.divided() }

// own is what this part has of v, as a value of its own.
func (v Value) own() Value {
	if !v.Divided() {
		return v
	}
	return Value{Shape: v.has, Of: v.Of}
}

// partOf is the value of which v is this part.
func (v Value) partOf(whole Shape, l layout) Value {
	if !l.divided() {
		return v
	}
	return Value{Shape: whole, Of: v.Of, layout: l, has: v.Shape}
}

// Gather is v whole on all parts, which wait for each other if it is divided. Op gathers by itself what
// an operator can't take in parts.
func (b *Builder) Gather(v Value) Value {
	if !v.Divided() {
		return v
	}
	return b.emit(op.Leave{}, b.emit(op.Spread(b.keep(v.layout)), v.own()))
}

// as is what this part has of v in a layout, whichever v has now.
func (b *Builder) as(l layout, v Value) Value {
	if v.layout == l {
		return v.own()
	}
	return b.emit(b.keep(l), b.entered(v))
}

// entered is v whole, for an operator of whose result each part computes a piece.
func (b *Builder) entered(v Value) Value { return b.emit(op.Enter{}, b.Gather(v)) }

// OpInParts is Op where each part of a model computes a piece of the result from its own pieces of the
// divided operands, and all of the others. The result is divided along axis as the first divided operand
// is. It is for operators that Op would gather for.
func (b *Builder) OpInParts(axis int, o op.Op, operands ...Value) Value {
	l, whole := layoutOf(operands), b.shape(o, operands)
	if !l.divided() {
		return b.emit(o, operands...)
	}
	y := b.onParts(o, operands)
	if s, err := b.keep(l.along(axis)).Shape([]Shape{whole}); err != nil || !s.Equal(y.Shape) {
		return b.Fail("%s makes %s of this part, which is not its share of %s along axis %d", op.Name(o), y.Shape.By(), whole.By(), axis)
	}
	return y.partOf(whole, l.along(axis))
}

// OpSummed is OpInParts for an operator whose result is the sum of what the parts compute. It is whole.
func (b *Builder) OpSummed(o op.Op, operands ...Value) Value {
	if !layoutOf(operands).divided() {
		return b.emit(o, operands...)
	}
	whole, y := b.shape(o, operands), b.onParts(o, operands)
	if !y.Shape.Equal(whole) {
		return b.Fail("%s makes %s of this part, and such results don't add up to %s", op.Name(o), y.Shape.By(), whole.By())
	}
	return b.emit(op.Leave{}, y)
}

// onParts applies an operator to what this part has of its operands.
func (b *Builder) onParts(o op.Op, operands []Value) Value {
	own := make([]Value, len(operands))
	for i, v := range operands {
		own[i] = v.own()
		if !v.Divided() {
			own[i] = b.entered(v)
		}
	}
	return b.emit(o, own...)
}

// layoutOf is that of the first divided value.
func layoutOf(values []Value) layout {
	if i := slices.IndexFunc(values, Value.Divided); i >= 0 {
		return values[i].layout
	}
	return layout{}
}
