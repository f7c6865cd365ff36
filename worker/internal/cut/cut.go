// Package cut describes which elements of a sharded tensor a rank holds.
package cut

import (
	"fmt"
	"iter"
	"math"
	"slices"
)

// A Cut describes a shard (part) of a tensor. One axis is viewed as Blocks × Length, so the tensor is Outer ×
// Blocks × Length × Inner. The shard has rows [From, To) of each block:
//
//	whole   [ q q q q q q | k k k k k k | v v v v v v ]   Blocks 3, Length 6
//	part        [ q q ]       [ k k ]       [ v v ]       From 1, To 3
//
// The zero Cut means that the tensor is replicated. A shard may be empty.
type Cut struct {
	Whole    []int // shape of the full tensor; must not be modified
	Axis     int
	Blocks   int // matrices that are packed along Axis, such as q, k and v; 0 means 1
	From, To int
}

// Even splits a tensor evenly along an axis, and returns the Cut of one shard. The argument parts is the number of
// shards, and part is the index of the one to return. Rows stay together in groups of size unit, such as the rows
// of an attention head, so shards differ in size by at most one group. The unit must divide [Cut.Length].
func Even(whole []int, axis, blocks, unit, part, parts int) Cut {
	c := Cut{Whole: slices.Clone(whole), Axis: axis, Blocks: blocks}
	from, to := Share(c.Length()/unit, part, parts)
	c.From, c.To = from*unit, to*unit
	return c
}

// Share splits n items evenly into parts shards, and returns the half-open range of the shard with index part. The
// first shards get any extra items.
func Share(n, part, parts int) (from, to int) {
	each, rest := n/parts, n%parts
	return part*each + min(part, rest), (part+1)*each + min(part+1, rest)
}

// IsZero reports whether c is the zero Cut, which means replicated.
func (c Cut) IsZero() bool { return len(c.Whole) == 0 }

// Equal reports whether two cuts are the same.
func (c Cut) Equal(o Cut) bool {
	return slices.Equal(c.Whole, o.Whole) && c.Axis == o.Axis && c.blocks() == o.blocks() && c.From == o.From && c.To == o.To
}

func (c Cut) blocks() int { return max(c.Blocks, 1) }

// Outer returns the product of the dimensions before Axis. Like Length and Inner, it is invalid for the zero Cut.
func (c Cut) Outer() int { return product(c.Whole[:c.Axis]) }

// Length returns the number of rows per block of the full tensor.
func (c Cut) Length() int { return c.Whole[c.Axis] / c.blocks() }

// Inner returns the number of elements per row, which is the product of the dimensions after Axis.
func (c Cut) Inner() int { return product(c.Whole[c.Axis+1:]) }

// Shape returns the shape of the shard, or nil for the zero Cut.
func (c Cut) Shape() []int {
	if c.IsZero() {
		return nil
	}
	shape := slices.Clone(c.Whole)
	shape[c.Axis] = c.blocks() * (c.To - c.From)
	return shape
}

// Check validates a Cut from a file or a program. The other methods assume a valid Cut.
func (c Cut) Check() error {
	if c.IsZero() {
		if c.Axis != 0 || c.Blocks != 0 || c.From != 0 || c.To != 0 {
			return fmt.Errorf("rows %d to %d of a whole tensor that has no shape", c.From, c.To)
		}
		return nil
	}
	elements := 1
	for _, d := range c.Whole {
		if d < 0 || d > math.MaxInt/8/elements { // the widest element has 8 bytes
			return fmt.Errorf("impossible shape %v", c.Whole)
		}
		elements *= max(d, 1)
	}
	switch {
	case c.Axis < 0 || c.Axis >= len(c.Whole):
		return fmt.Errorf("the shape %v has no axis %d", c.Whole, c.Axis)
	case c.Blocks < 0 || c.Whole[c.Axis]%c.blocks() != 0:
		return fmt.Errorf("axis %d of %v is not %d equal blocks", c.Axis, c.Whole, c.Blocks)
	case c.From < 0 || c.To < c.From || c.To > c.Length():
		return fmt.Errorf("rows %d to %d of %d", c.From, c.To, c.Length())
	}
	return nil
}

// A Run is a range of Len elements that is contiguous in both a shard and the full tensor. It starts at offset Part
// in the shard, and at offset Whole in the full tensor.
type Run struct{ Part, Whole, Len int }

// Runs yields the positions in the full tensor of the shard's elements [from, to), in order.
func (c Cut) Runs(from, to int) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		if from >= to {
			return
		}
		if c.Full() {
			yield(Run{from, from, to - from})
			return
		}
		inner := c.Inner()
		have, stride, first := (c.To-c.From)*inner, c.Length()*inner, c.From*inner
		for at := from; at < to; {
			block, within := at/have, at%have
			n := min(have-within, to-at)
			if !yield(Run{at, block*stride + first + within, n}) {
				return
			}
			at += n
		}
	}
}

// Take returns a copy of the shard's elements of a full tensor.
func (c Cut) Take(whole []float32) []float32 {
	n := len(whole)
	if !c.IsZero() {
		n = product(c.Shape())
	}
	part := make([]float32, n)
	for r := range c.Runs(0, n) {
		copy(part[r.Part:][:r.Len], whole[r.Whole:])
	}
	return part
}

// Put copies a shard's elements to their positions in the full tensor.
func (c Cut) Put(part, whole []float32) {
	for r := range c.Runs(0, len(part)) {
		copy(whole[r.Whole:][:r.Len], part[r.Part:])
	}
}

func product(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}
