package nn

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// applySharded applies an operator that has a tensor-parallel (sharded) operand, using the operator's sharding
// rule. The full result has shape s. It returns false if there is no rule for the operands' layouts. All shards
// make the same decision, so they run their collectives in the same order.
func (b *Builder) applySharded(o op.Op, s Shape, in []Value) (Value, bool) {
	x, l := in[0], in[0].layout
	last := len(x.Shape) - 1
	switch o := o.(type) {
	case op.ReLU, op.GELU, op.SiLU, op.Tanh, op.Sigmoid, op.Pointwise, op.Scale, op.Copy:
		return b.emit(o, x.local()).shardOf(s, l), true
	case op.Add, op.Mul, op.Pairwise:
		return b.pairs(o, s, x, in[1])
	case op.Dropout: // pad the shard with zeros to the full shape, to get the same mask as without sharding
		k := b.keep(l)
		return b.emit(k, b.emit(o, b.emit(op.Spread(k), x.local()))).shardOf(s, l), true
	case op.Linear:
		return b.linear(o, s, in)
	case op.Embedding:
		if l.plain(0) && !o.Sparse {
			rows := op.EmbeddingPart{Rows: x.Shape[0], From: b.cut(l, x.Shape).From, Half: o.Half}
			return b.emit(op.Leave{}, b.emit(rows, x.local(), b.Gather(in[1]))), true
		}
	case op.CrossEntropyIndex:
		if l.plain(last) {
			loss := op.CrossEntropyPart{Part: b.part, Parts: b.parts, Classes: x.Shape[last], From: b.cut(l, x.Shape).From}
			return b.emit(loss, x.local(), b.Gather(in[1])), true
		}
	case op.LayerNorm, op.RMSNorm:
		if l.divided() && l.axis < last && !layoutOf(in[1:]).divided() {
			return b.onShards(o, in).shardOf(s, l), true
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

// pairs is the tensor-parallel sharding rule for element-wise binary operators. The operand y must be sharded like
// x, or be broadcast to x, as a scalar or a bias is.
func (b *Builder) pairs(o op.Op, s Shape, x, y Value) (Value, bool) {
	l, over := x.layout, len(x.Shape)-len(y.Shape)
	switch {
	case !l.divided() || !x.Shape.Equal(s):
	case over == 0 && l == y.layout:
		return b.emit(o, x.local(), y.local()).shardOf(s, l), true
	case y.Shape.Size() == 1 || l.axis < over:
		return b.emit(o, x.local(), b.enterSharded(y)).shardOf(s, l), true
	case over > 0:
		return b.emit(o, x.local(), b.reshard(l.along(l.axis-over), y)).shardOf(s, l), true
	}
	return Value{}, false
}

// linear is the sharding rule for op.Linear. A weight that is sharded by outputs (column-parallel) takes a
// replicated x and gives a sharded result. A weight that is sharded by inputs (row-parallel) takes a sharded x, and
// the partial results are all-reduced.
func (b *Builder) linear(o op.Linear, s Shape, in []Value) (Value, bool) {
	x, w, last := in[0], in[1], len(s)-1
	if !w.Divided() {
		return Value{}, false
	}
	if byOutputs := (w.layout.axis == 0) == o.TransB; byOutputs {
		own := []Value{b.enterSharded(x), w.local()}
		if o.Bias {
			own = append(own, b.reshard(w.layout.along(0), in[2]))
		}
		return b.emit(o, own...).shardOf(s, w.layout.along(last)), true
	}
	y := b.emit(op.Leave{}, b.emit(op.Linear{TransB: o.TransB, Half: o.Half}, b.reshard(w.layout.along(last), x), w.local()))
	if o.Bias {
		y = b.emit(op.Add{}, y, b.Gather(in[2]))
	}
	if o.ReLU {
		y = b.emit(op.ReLU{}, y)
	}
	return y, true
}

// reshape is the tensor-parallel sharding rule for op.Reshape. It keeps x sharded if each indivisible unit, such as
// an attention head, remains a contiguous range of the same axis.
func (b *Builder) reshape(s Shape, x Value) (Value, bool) {
	l := x.layout
	if !l.plain(l.axis) || l.axis >= len(s) || !s[:l.axis].Equal(x.Shape[:l.axis]) || s[l.axis]%l.units != 0 {
		return Value{}, false
	}
	l.blocks = op.DimsOf(s[l.axis])
	return b.emit(op.Reshape{To: op.DimsOf(b.cut(l, s).Shape()...)}, x.local()).shardOf(s, l), true
}

// concat is the tensor-parallel sharding rule for op.Concat. All operands must be sharded along the concatenation
// axis into the same number of units. Their blocks become the blocks of the result.
func (b *Builder) concat(o op.Concat, s Shape, in []Value) (Value, bool) {
	var blocks []int
	units := layoutOf(in).units
	for _, v := range in {
		if v.layout.axis != o.Axis || v.layout.units != units {
			return Value{}, false
		}
		blocks = append(blocks, v.layout.blocks.List()...)
	}
	if len(blocks) > maxBlocks {
		return Value{}, false
	}
	return b.onShards(o, in).shardOf(s, layout{o.Axis, op.DimsOf(blocks...), units}), true
}

// rotary is the tensor-parallel sharding rule for op.Rotary: it applies RoPE to this shard's heads. It requires
// that the rotated heads exactly fill the first blocks of x's layout, such as q and k, and that no head can be
// split between shards.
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
	return b.emit(o, x.local(), b.Gather(places)).shardOf(x.Shape, l), true
}

// attention is the tensor-parallel sharding rule for op.Attention: it computes attention for this shard's heads. It
// requires that the queries, keys and values are each sharded separately, as the three blocks of the input's
// layout. Heads that share their keys and values must be on the same shard.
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
	own := []Value{in[0].local()}
	if o.Masked {
		own = append(own, b.Gather(in[1]))
	}
	return b.emit(o, own...).shardOf(s, layout{2, op.DimsOf(width), l.units}), true
}
