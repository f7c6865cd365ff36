// Package cut says which elements of a whole tensor a rank has.
package cut

import (
	"fmt"
	"iter"
	"math"
	"slices"
)

// Cut says which of a whole tensor a rank has. One axis is seen as Blocks × Length, so the tensor is
// Outer × Blocks × Length × Inner. The rank has the rows From to To of Length, in each block:
//
//	whole   [ q q q q q q | k k k k k k | v v v v v v ]   Blocks 3, Length 6
//	part        [ q q ]       [ k k ]       [ v v ]       From 1, To 3
//
// The zero Cut is a tensor that all parts have alike. A part may be empty.
type Cut struct {
	Whole    []int // the shape of the whole tensor; nobody changes it
	Axis     int
	Blocks   int // matrices that are packed along Axis, such as q, k and v; 0 means 1
	From, To int
}

// Even is the Cut of one of so many parts, whose sizes differ by one unit at most. A unit is the rows
// that stay together, such as those of a head; it divides Length.
func Even(whole []int, axis, blocks, unit, part, parts int) Cut {
	c := Cut{Whole: slices.Clone(whole), Axis: axis, Blocks: blocks}
	from, to := Share(c.Length()/unit, part, parts)
	c.From, c.To = from*unit, to*unit
	return c
}

// Share is which of n things one of so many parts has. The first parts have one more than the last.
func Share(n, part, parts int) (from, to int) {
	each, rest := n/parts, n%parts
	return part*each + min(part, rest), (part+1)*each + min(part+1, rest)
}

// IsZero says whether all parts have the tensor alike.
func (c Cut) IsZero() bool { return len(c.Whole) == 0 }

// Equal says whether two cuts are the same.
func (c Cut) Equal(o Cut) bool {
	return slices.Equal(c.Whole, o.Whole) && c.Axis == o.Axis && c.blocks() == o.blocks() && c.From == o.From && c.To == o.To
}

func (c Cut) blocks() int { return max(c.Blocks, 1) }

// Outer is the product of the dimensions in front of Axis. Like Length and Inner it is not for the zero Cut.
func (c Cut) Outer() int { return product(c.Whole[:c.Axis]) }

// Length is the rows of a block of the whole tensor.
func (c Cut) Length() int { return c.Whole[c.Axis] / c.blocks() }

// Inner is the elements of a row: the product of the dimensions behind Axis.
func (c Cut) Inner() int { return product(c.Whole[c.Axis+1:]) }

// Shape is that of the part; nil for the zero Cut.
func (c Cut) Shape() []int {
	if c.IsZero() {
		return nil
	}
	shape := slices.Clone(c.Whole)
	shape[c.Axis] = c.blocks() * (c.To - c.From)
	return shape
}

// Check says what is wrong with a Cut that was read, or that a program has made. The other methods
// rely on one that passes.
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

// Run is elements that follow each other both in a part and in the whole tensor.
type Run struct{ Part, Whole, Len int }

// Runs says where the elements from to to of the part are in the whole tensor, in their order.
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

// Take returns a copy of the part's elements of a whole tensor.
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

// Put copies a part's elements to their places in the whole tensor.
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
