package nn

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// A Division describes how a parameter is sharded under tensor parallelism (worker.State.Split).
type Division struct {
	// Axis is the dimension to shard.
	Axis int
	// Blocks is the number of matrices that are concatenated along Axis, such as q, k and v. Each is sharded
	// separately. 0 means 1.
	Blocks int
	// Heads is the number of attention heads in each of the concatenated matrices (see Blocks). Shards get whole
	// heads, and it is an error to have more shards than heads. 0 allows a split at any index.
	Heads int
}

// Part declares a parameter that is sharded under tensor parallelism. Each shard is initialized with its slice of
// the full parameter's initial values, and the returned Value has the full shape. Part is equivalent to Param
// without tensor parallelism, or if d.Axis is shorter than the number of shards.
func (b *Builder) Part(name string, initial Init, d Division, shape ...int) Value {
	return b.tensor(Param, name, initial, shape, false, b.layout(name, d, shape)).Value
}

// layout describes how a value is sharded under tensor parallelism. The zero layout means that the value is
// replicated.
//
// The sharded axis is a concatenation of blocks, such as the q, k and v of a fused projection. Each block consists
// of the same number of indivisible units, such as attention heads. A shard gets some of the units of every block.
type layout struct {
	axis   int
	blocks op.Dims
	units  int
}

func (l layout) divided() bool { return l.units > 0 }

// along returns the same sharding applied to another axis.
func (l layout) along(axis int) layout {
	if l.divided() {
		l.axis = axis
	}
	return l
}

// even reports whether all blocks of the sharded axis have the same size. A parameter's layout must be even.
func (l layout) even() bool { return len(slices.Compact(l.blocks.List())) == 1 }

// plain reports whether each shard is one contiguous range of the given axis.
func (l layout) plain(axis int) bool { return l.axis == axis && len(l.blocks.List()) == 1 }

// maxBlocks is the largest number of tensors, such as q, k and v, that can be concatenated along a sharded axis
// (see layout). It equals the capacity of op.Dims.
const maxBlocks = 8

// layout returns the tensor-parallel layout of a tensor of shape s that is sharded as d specifies. It validates d
// even without tensor parallelism, so that setting Split does not uncover new errors.
func (b *Builder) layout(name string, d Division, s Shape) layout {
	blocks := max(d.Blocks, 1)
	if d.Axis < 0 || d.Axis >= len(s) || d.Heads < 0 || blocks > maxBlocks || s[d.Axis]%(blocks*max(d.Heads, 1)) != 0 {
		b.Fail("cannot shard %s of shape %s as %+v: Axis must be a dimension whose size is a multiple of "+
			"Blocks × Heads, and Blocks must be at most %d", name, s.By(), d, maxBlocks)
	}
	length := s[d.Axis] / blocks
	units := cmp.Or(d.Heads, length)
	if d.Heads > 0 && d.Heads < b.parts {
		b.Fail("%d tensor-parallel shards exceed the layer's %d heads (heads that share keys count as one): "+
			"set Split to %[2]d or less", b.parts, d.Heads)
	}
	if b.parts < 2 || units < b.parts {
		return layout{}
	}
	return layout{d.Axis, op.DimsOf(slices.Repeat([]int{length}, blocks)...), units}
}

// keep returns the operator that extracts the local shard from a replicated value.
func (d *description) keep(l layout) op.Keep {
	from, to := cut.Share(l.units, d.part, d.parts)
	return op.Keep{Axis: l.axis, Blocks: l.blocks, Units: l.units, From: from, To: to}
}

// cut returns the position of this rank's tensor-parallel shard within a tensor that has layout l and the given
// full shape. The blocks of l, such as q, k and v, must all have the same size.
func (d *description) cut(l layout, whole Shape) cut.Cut {
	if !l.divided() {
		return cut.Cut{}
	}
	blocks := l.blocks.List()
	return cut.Even(whole, l.axis, len(blocks), blocks[0]/l.units, d.part, d.parts)
}

// declareShard declares the local shard of a tensor to the backend. The full tensor exists in memory only while the
// shard is initialized.
func (b *Builder) declareShard(k Kind, name string, s Shape, l layout, fill func(to []float32)) Value {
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
	return b.value(c.Shape(), of, err).shardOf(s, l)
}

// noteReplicated records a layer whose matrix or convolution filters are replicated on all shards.
func (b *Builder) noteReplicated(name string, s Shape) {
	if layer := cmp.Or(b.path, name); b.parts > 1 && len(s) > 1 && !isAdapter(b.name(name)) && !slices.Contains(b.uncut, layer) {
		b.uncut = append(b.uncut, layer)
	}
}

// Divided reports whether v is sharded under tensor parallelism. Even if it is, v.Shape is the full shape.
func (v Value) Divided() bool { return v.layout.divided() }

// local returns the local shard of v as an ordinary, unsharded value.
func (v Value) local() Value {
	if !v.Divided() {
		return v
	}
	return Value{Shape: v.localShape, Of: v.Of}
}

// shardOf marks v as the local tensor-parallel shard of a value with the given full shape and layout, and returns
// that sharded value.
func (v Value) shardOf(whole Shape, l layout) Value {
	if !l.divided() {
		return v
	}
	return Value{Shape: whole, Of: v.Of, layout: l, localShape: v.Shape}
}

// Gather returns v replicated on all tensor-parallel shards. If v is sharded, this is a blocking collective. Op
// calls Gather automatically for operators that cannot take sharded operands.
func (b *Builder) Gather(v Value) Value {
	if !v.Divided() {
		return v
	}
	return b.emit(op.Leave{}, b.emit(op.Spread(b.keep(v.layout)), v.local()))
}

// reshard returns this rank's shard of v under layout l. If v has another layout, it is gathered first and then
// sliced.
func (b *Builder) reshard(l layout, v Value) Value {
	if v.layout == l {
		return v.local()
	}
	return b.emit(b.keep(l), b.enterSharded(v))
}

// enterSharded prepares v for use as a replicated operand of a tensor-parallel computation. It gathers v if it is
// sharded, and applies op.Enter, which all-reduces the gradient of v in the backward pass.
func (b *Builder) enterSharded(v Value) Value { return b.emit(op.Enter{}, b.Gather(v)) }

// OpInParts is like Op, but each tensor-parallel shard computes its own slice of the result. It uses the local
// shards of the sharded operands and the full values of the other operands. The result is sharded along axis in the
// same way as the first sharded operand. Use it for operators whose operands Op would gather.
func (b *Builder) OpInParts(axis int, o op.Op, operands ...Value) Value {
	l, whole := layoutOf(operands), b.shape(o, operands)
	if !l.divided() {
		return b.emit(o, operands...)
	}
	y := b.onShards(o, operands)
	if s, err := b.keep(l.along(axis)).Shape([]Shape{whole}); err != nil || !s.Equal(y.Shape) {
		return b.Fail("%s returns shape %s on this shard, which is not its slice of %s along axis %d",
			op.Name(o), y.Shape.By(), whole.By(), axis)
	}
	return y.shardOf(whole, l.along(axis))
}

// OpSummed is like OpInParts, for an operator whose result is the sum of the shards' partial results. The result is
// replicated.
func (b *Builder) OpSummed(o op.Op, operands ...Value) Value {
	if !layoutOf(operands).divided() {
		return b.emit(o, operands...)
	}
	whole, y := b.shape(o, operands), b.onShards(o, operands)
	if !y.Shape.Equal(whole) {
		return b.Fail("%s returns shape %s on this shard, but partial sums must have the full shape %s", op.Name(o), y.Shape.By(), whole.By())
	}
	return b.emit(op.Leave{}, y)
}

// onShards applies an operator to this rank's tensor-parallel shard of each sharded operand, and to the full value
// of each replicated operand.
func (b *Builder) onShards(o op.Op, operands []Value) Value {
	own := make([]Value, len(operands))
	for i, v := range operands {
		own[i] = v.local()
		if !v.Divided() {
			own[i] = b.enterSharded(v)
		}
	}
	return b.emit(o, own...)
}

// layoutOf returns the layout of the first sharded value, or the zero layout if there is none.
func layoutOf(values []Value) layout {
	if i := slices.IndexFunc(values, Value.Divided); i >= 0 {
		return values[i].layout
	}
	return layout{}
}
