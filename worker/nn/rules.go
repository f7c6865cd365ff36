package nn

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// inParts applies an operator with a divided operand, whose whole result has the shape s. It reports
// false where it has no rule for the operands as they lie. What decides is the same on all parts, so
// that all sum in the same order.
func (b *Builder) inParts(o op.Op, s Shape, in []Value) (Value, bool) {
	x, l := in[0], in[0].layout
	last := len(x.Shape) - 1
	switch o := o.(type) {
	case op.ReLU, op.GELU, op.SiLU, op.Tanh, op.Sigmoid, op.Pointwise, op.Scale, op.Copy:
		return b.emit(o, x.own()).partOf(s, l), true
	case op.Add, op.Mul, op.Pairwise:
		return b.pairs(o, s, x, in[1])
	case op.Dropout: // among zeros, each number has its place in the whole, and so the whole's random bits
		k := b.keep(l)
		return b.emit(k, b.emit(o, b.emit(op.Spread(k), x.own()))).partOf(s, l), true
	case op.Linear:
		return b.linear(o, s, in)
	case op.Embedding:
		if l.plain(0) && !o.Sparse {
			rows := op.EmbeddingPart{Rows: x.Shape[0], From: b.cut(l, x.Shape).From, Half: o.Half}
			return b.emit(op.Leave{}, b.emit(rows, x.own(), b.Gather(in[1]))), true
		}
	case op.CrossEntropyIndex:
		if l.plain(last) {
			loss := op.CrossEntropyPart{Part: b.part, Parts: b.parts, Classes: x.Shape[last], From: b.cut(l, x.Shape).From}
			return b.emit(loss, x.own(), b.Gather(in[1])), true
		}
	case op.LayerNorm, op.RMSNorm:
		if l.divided() && l.axis < last && !layoutOf(in[1:]).divided() {
			return b.onParts(o, in).partOf(s, l), true
		}
	case op.Reshape:
		return b.reshape(s, x)
	case op.Concat:
		return b.concat(o, s, in)
	case op.Rotary:
		return b.rotary(o, x, in[1])
	case op.Attention:
		return b.attention(o, s, in)
	}
	return Value{}, false
}

// pairs combines x with what is divided alike, with a single number, or with a bias.
func (b *Builder) pairs(o op.Op, s Shape, x, y Value) (Value, bool) {
	l, over := x.layout, len(x.Shape)-len(y.Shape)
	switch {
	case !l.divided() || !x.Shape.Equal(s):
	case over == 0 && l == y.layout:
		return b.emit(o, x.own(), y.own()).partOf(s, l), true
	case y.Shape.Size() == 1 || l.axis < over:
		return b.emit(o, x.own(), b.entered(y)).partOf(s, l), true
	case over > 0:
		return b.emit(o, x.own(), b.as(l.along(l.axis-over), y)).partOf(s, l), true
	}
	return Value{}, false
}

// linear follows the weight. One that is divided by its outputs takes a whole x and makes a divided
// result. One that is divided by its inputs takes a divided x, and the parts add up their products.
func (b *Builder) linear(o op.Linear, s Shape, in []Value) (Value, bool) {
	x, w, last := in[0], in[1], len(s)-1
	if !w.Divided() {
		return Value{}, false
	}
	if byOutputs := (w.layout.axis == 0) == o.TransB; byOutputs {
		own := []Value{b.entered(x), w.own()}
		if o.Bias {
			own = append(own, b.as(w.layout.along(0), in[2]))
		}
		return b.emit(o, own...).partOf(s, w.layout.along(last)), true
	}
	y := b.emit(op.Leave{}, b.emit(op.Linear{TransB: o.TransB, Half: o.Half}, b.as(w.layout.along(last), x), w.own()))
	if o.Bias {
		y = b.emit(op.Add{}, y, b.Gather(in[2]))
	}
	if o.ReLU {
		y = b.emit(op.ReLU{}, y)
	}
	return y, true
}

// reshape keeps a division whose units stay runs of the same axis: that of heads, for one.
func (b *Builder) reshape(s Shape, x Value) (Value, bool) {
	l := x.layout
	if !l.plain(l.axis) || l.axis >= len(s) || !s[:l.axis].Equal(x.Shape[:l.axis]) || s[l.axis]%l.units != 0 {
		return Value{}, false
	}
	l.blocks = op.DimsOf(s[l.axis])
	return b.emit(op.Reshape{To: op.DimsOf(b.cut(l, s).Shape()...)}, x.own()).partOf(s, l), true
}

// concat makes blocks of values that are divided along its axis into as many units.
func (b *Builder) concat(o op.Concat, s Shape, in []Value) (Value, bool) {
	var blocks []int
	units := layoutOf(in).units
	for _, v := range in {
		if v.layout.axis != o.Axis || v.layout.units != units {
			return Value{}, false
		}
		blocks = append(blocks, v.layout.blocks.List()...)
	}
	if len(blocks) > mostBlocks {
		return Value{}, false
	}
	return b.onParts(o, in).partOf(s, layout{o.Axis, op.DimsOf(blocks...), units}), true
}

// rotary turns this part's heads, where those that turn fill the first blocks and no unit cuts a head.
func (b *Builder) rotary(o op.Rotary, x, places Value) (Value, bool) {
	l, left := x.layout, o.Heads*o.Size
	for _, block := range l.blocks.List() {
		if left <= 0 || block/l.units%o.Size != 0 {
			break
		}
		left -= block
	}
	if l.axis != 2 || left != 0 {
		return Value{}, false
	}
	k := b.keep(l)
	o.Heads = o.Heads / l.units * (k.To - k.From)
	return b.emit(o, x.own(), b.Gather(places)).partOf(x.Shape, l), true
}

// attention attends with this part's heads, where queries, keys and values are a block each and no unit
// cuts a group.
func (b *Builder) attention(o op.Attention, s Shape, in []Value) (Value, bool) {
	l, groups, width := in[0].layout, o.Groups, s[2]
	if groups == 0 {
		groups = o.Heads
	}
	shared := width / o.Heads * groups
	if l.axis != 2 || !slices.Equal(l.blocks.List(), []int{width, shared, shared}) || groups%l.units != 0 {
		return Value{}, false
	}
	k, heads := b.keep(l), o.Heads/l.units
	o.First, o.Heads, o.Groups = o.First+heads*k.From, heads*(k.To-k.From), groups/l.units*(k.To-k.From)
	own := []Value{in[0].own()}
	if o.Masked {
		own = append(own, b.Gather(in[1]))
	}
	return b.emit(o, own...).partOf(s, layout{2, op.DimsOf(width), l.units}), true
}
