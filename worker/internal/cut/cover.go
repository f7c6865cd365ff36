package cut

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// Full reports whether the shard is the whole tensor.
func (c Cut) Full() bool { return c.IsZero() || c.To-c.From == c.Length() }

// Before returns the number of the shard's elements that precede the given element of the full tensor. Applied to
// both ends of a range of the full tensor, it gives the corresponding range of the shard.
func (c Cut) Before(element int) int {
	if c.Full() || element == 0 {
		return element
	}
	inner := c.Inner()
	have, stride := (c.To-c.From)*inner, c.Length()*inner
	return element/stride*have + min(max(element%stride-c.From*inner, 0), have)
}

// Cover returns an error unless the given shards together contain each element of the tensor exactly once.
func Cover(cuts []Cut) error {
	if len(cuts) == 0 {
		return errors.New("no shard contains any of it")
	}
	if len(cuts) == 1 && cuts[0].Full() {
		return nil
	}
	cuts = slices.SortedFunc(slices.Values(cuts), func(a, b Cut) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	first, row := cuts[0], 0
	for _, c := range cuts {
		switch {
		case c.IsZero() || !slices.Equal(c.Whole, first.Whole) || c.Axis != first.Axis || c.blocks() != first.blocks():
			return errors.New("its shards are partitioned in different ways")
		case c.From == c.To:
			continue
		case c.From < row:
			return fmt.Errorf("two shards contain rows %d to %d", c.From, min(row, c.To))
		case c.From > row:
			return fmt.Errorf("no shard contains rows %d to %d", row, c.From)
		}
		row = c.To
	}
	if row < first.Length() {
		return fmt.Errorf("no shard contains rows %d to %d", row, first.Length())
	}
	return nil
}
