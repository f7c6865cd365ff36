package forest

import (
	"errors"
	"fmt"
	"slices"
)

// check returns an error if traversing f could fail or never terminate.
func (f *Forest) check() error {
	if len(f.Base) == 0 || f.Columns < 1 {
		return fmt.Errorf("a forest of %d scores for %d columns: want at least one of each", len(f.Base), f.Columns)
	}
	for i := range f.Trees {
		if err := f.checkTree(&f.Trees[i]); err != nil {
			return fmt.Errorf("tree %d: %w", i, err)
		}
	}
	return nil
}

func (f *Forest) checkTree(t *Tree) error {
	if len(t.Nodes) == 0 {
		return errors.New("it has no nodes")
	}
	if t.Output < 0 || t.Output >= len(f.Base) {
		return fmt.Errorf("it adds to score %d of %d", t.Output, len(f.Base))
	}
	reached := make([]bool, len(t.Nodes))
	reached[0] = true
	for i, n := range t.Nodes {
		if !reached[i] {
			return fmt.Errorf("no node before node %d leads to it", i)
		}
		if n.Feature < 0 {
			continue
		}
		if int(n.Feature) >= f.Columns {
			return fmt.Errorf("node %d splits by column %d of %d", i, n.Feature, f.Columns)
		}
		if len(n.Set) > 0 && !f.hasCategories(n) {
			return fmt.Errorf("node %d has a set that isn't one of column %d's categories in ascending order", i, n.Feature)
		}
		for _, child := range []int32{n.Left, n.Right} {
			if child < 0 || int(child) >= len(t.Nodes) || reached[child] {
				return fmt.Errorf("node %d leads to node %d: want a later node that has no other parent", i, child)
			}
			reached[child] = true
		}
	}
	return nil
}

func (f *Forest) hasCategories(n Node) bool {
	return int(n.Feature) < len(f.Categories) && slices.IsSorted(n.Set) &&
		n.Set[0] >= 0 && int(n.Set[len(n.Set)-1]) < f.Categories[n.Feature]
}
