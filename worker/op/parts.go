package op

import (
	"errors"
	"fmt"
)

// Enter marks the start of a tensor-parallel region, where a replicated value feeds a sharded computation. Leave
// marks its end. They are the operators f and g of Megatron-LM (Shoeybi et al. 2019):
//
//	            ┌─ x·A₀ ─ GELU ─ ·B₀ ─┐
//	x ─ Enter ──┤                     ├─ Leave ─ y
//	            └─ x·A₁ ─ GELU ─ ·B₁ ─┘
//
// Enter is the identity in the forward pass, and all-reduces the gradient over the shards in the backward pass.
type Enter struct{}

// Shape returns the shape of the operand.
func (Enter) Shape(in []Shape) (Shape, error) {
	return alike("entering a tensor-parallel region", 1, in)
}

// Backward all-reduces the gradient, because every shard used the operand.
func (Enter) Backward([]Shape) Backward { return Backward{[]Step{{Leave{}, []Ref{Given}}}, []int{0}} }

// Alias marks that the result shares the operand's memory.
func (Enter) Alias() {}

// Run copies the operand, for callers that cannot alias it.
func (Enter) Run(c *Call) { copy(c.Out.Data, c.In[0].Data) }

// Leave ends a tensor-parallel region (see Enter). It all-reduces its operand over the shards with Draw.SumParts.
// All shards must run their all-reduces in the same order.
type Leave struct{}

// Shape returns the shape of the operand.
func (Leave) Shape(in []Shape) (Shape, error) { return alike("sum over tensor-parallel shards", 1, in) }

// Backward passes the gradient through without an all-reduce, unlike [AllSum.Backward]. All tensor-parallel shards
// compute the same loss, so each already has the full gradient.
func (Leave) Backward([]Shape) Backward { return Backward{Of: []int{Same}} }

// Random marks the operator's result as dependent on other ranks, so that it is not constant-folded even if its
// operand is constant.
func (Leave) Random() {}

// InPlace marks that the result may overwrite the operand.
func (Leave) InPlace() {}

// Run all-reduces the operand, and blocks until all tensor-parallel shards have contributed. If Draw.SumParts
// fails, Run panics with its error.
func (Leave) Run(c *Call) {
	copy(c.Out.Data, c.In[0].Data)
	c.Draw.sumParts(c.Out.Data)
}

func (d Draw) sumParts(x []float32) {
	if d.SumParts == nil {
		panic(errors.New("the model is a tensor-parallel shard that is not connected to the other shards: " +
			"use it inside worker.Run, on all ranks"))
	}
	if err := d.SumParts(x); err != nil {
		panic(err)
	}
}

// Keep extracts one tensor-parallel shard from a full tensor. Along Axis the tensor consists of consecutive blocks,
// whose sizes are Blocks. Each block is split into Units equal units, and the shard takes the units in [From, To)
// of every block:
//
//	[ q q q q q q | k k k | v v v ]   Blocks 6, 3, 3 and Units 3
//	    [ q q ]     [ k ]   [ v ]     From 1, To 2
type Keep struct {
	Axis            int
	Blocks          Dims
	Units, From, To int
}

// sizes returns the lengths of the full tensor and of the shard along the axis.
func (k Keep) sizes() (whole, part int, err error) {
	for _, n := range k.Blocks.at[:k.Blocks.n] {
		if k.From < 0 || k.From >= k.To || k.To > k.Units || n%k.Units != 0 {
			return 0, 0, fmt.Errorf("units %d to %d of %d are not a valid shard of blocks of %v", k.From, k.To, k.Units, k.Blocks)
		}
		whole, part = whole+n, part+n/k.Units*(k.To-k.From)
	}
	return whole, part, nil
}

// Shape returns the shape of the shard.
func (k Keep) Shape(in []Shape) (Shape, error) {
	whole, part, err := k.sizes()
	if err != nil {
		return nil, err
	}
	return exchangedAxis(in, k.Axis, whole, part)
}

// Backward pads the gradient with zeros to the full shape.
func (k Keep) Backward([]Shape) Backward {
	return Backward{[]Step{{Spread(k), []Ref{Given}}}, []int{0}}
}

// Run copies the shard.
func (k Keep) Run(c *Call) {
	k.each(c.In[0], c.Out.Data, func(inWhole, inPart []float32) { copy(inPart, inWhole) })
}

// each calls visit for each contiguous range that the full tensor and the shard have in common.
func (k Keep) each(whole View, part []float32, visit func(inWhole, inPart []float32)) {
	inner := whole.Shape[k.Axis+1:].Size()
	for x := whole.Data; len(x) > 0; {
		for _, block := range k.Blocks.at[:k.Blocks.n] {
			unit := block / k.Units * inner
			run := x[k.From*unit : k.To*unit]
			visit(run, part[:len(run)])
			x, part = x[k.Units*unit:], part[len(run):]
		}
	}
}

// Spread is the adjoint of Keep: it pads a shard with zeros to the full shape. Spread followed by Leave is an
// all-gather.
type Spread Keep

// Shape returns the shape of the full tensor.
func (s Spread) Shape(in []Shape) (Shape, error) {
	whole, part, err := Keep(s).sizes()
	if err != nil {
		return nil, err
	}
	return exchangedAxis(in, s.Axis, part, whole)
}

// Backward extracts the shard from the gradient.
func (s Spread) Backward([]Shape) Backward {
	return Backward{[]Step{{Keep(s), []Ref{Given}}}, []int{0}}
}

// Run zeroes the result and copies the shard into it.
func (s Spread) Run(c *Call) {
	clear(c.Out.Data)
	Keep(s).each(c.Out, c.In[0].Data, func(inWhole, inPart []float32) { copy(inWhole, inPart) })
}

// exchangedAxis checks that there is one operand and that its size along axis is the third argument. It returns the
// operand's shape with that size replaced by the fourth argument.
func exchangedAxis(in []Shape, axis, has, gets int) (Shape, error) {
	if len(in) != 1 || axis < 0 || axis >= len(in[0]) || in[0][axis] != has {
		return nil, fmt.Errorf("shard of %v: want one operand with size %d along axis %d", in, has, axis)
	}
	return resized(in[0], axis, gets), nil
}
