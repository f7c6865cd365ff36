package model

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/op"
)

// Recompute has Backward keep only what passes between the network's blocks, and compute the rest again.
// The blocks are chosen for the least memory. What was compiled before is gone: call Compile.
func (m *Model) Recompute() error {
	n := m.described()
	if n.recompute {
		return nil
	}
	n.recompute = true
	if n.source != nil {
		if _, err := n.describe(2, m.params, m.states); err != nil {
			return err
		}
	}
	err := m.batch.close()
	m.network, m.source, m.batch = &n, n.describe, &batch{}
	return err
}

// Recomputed has all that describe applies be one block, unless it is within one.
func (t *tape) Recomputed(describe func()) {
	if t.block == 0 {
		t.block = t.nodes + 1
		defer func() { t.block = 0 }()
	}
	describe()
}

// markBlocks makes blocks of the operators that are in none. The last block stays as it is, because its
// backward pass follows at once.
func (o outline) markBlocks() {
	inner, borders := make([]int, len(o.segments)), make([]int, len(o.segments))
	for i, s := range o.segments {
		for _, n := range s.ops {
			if _, alias := n.op.(op.Alias); !alias {
				inner[i] += n.shape.Size()
			}
		}
		borders[i] = s.crossing()
	}
	starts := blocks(inner, borders)
	for i, from := range starts[:len(starts)-1] {
		for _, s := range o.segments[from:starts[i+1]] {
			for _, n := range s.ops {
				if n.block == 0 {
					n.block = -1 - i
				}
			}
		}
	}
}

// blocks joins segments, and returns where each block begins. What counts is the numbers that pass into all
// blocks, and those within the largest. It tries limits for a block, as Chen et al. 2016 do (Training Deep
// Nets with Sublinear Memory Cost, appendix A).
func blocks(inner, borders []int) (best []int) {
	least := math.MaxInt
	for limit := max(slices.Max(inner), 1); ; limit += limit/8 + 1 {
		starts, kept, held, largest := []int{0}, 0, 0, 0
		for i, n := range inner {
			if i > 0 && held+n > limit {
				starts, kept, held = append(starts, i), kept+borders[i], 0
			}
			held += n
			largest = max(largest, held)
		}
		if kept+largest < least {
			least, best = kept+largest, starts
		}
		if len(starts) == 1 {
			return best
		}
	}
}

// recomputed is a schedule's entries after the first ones, the forward pass. Before one of them reads a value
// from within a block, a copy of its operator computes that again. Copies are not on the tape, which would merge
// them with their originals. Random bits follow from sample and layer, and so are the same.
func recomputed(s *autodiff.Schedule[*node], forward int) []entry {
	dropped := dropped(s.Entries[:forward], s.Wanted)
	if len(dropped) == 0 {
		return s.Entries[forward:]
	}
	var entries []entry
	copies := map[*node]*node{}
	var again func(n *node) *node
	again = func(n *node) *node {
		if !dropped[n] {
			return n
		}
		if copies[n] == nil {
			c := *n
			c.in = make([]*node, len(n.in))
			for i, x := range n.in {
				c.in[i] = again(x)
			}
			copies[n], entries = &c, append(entries, entry{Node: &c})
		}
		return copies[n]
	}
	for _, e := range s.Entries[forward:] {
		if !e.Announce {
			for i, x := range e.Node.in {
				e.Node.in[i] = again(x)
			}
		}
		entries = append(entries, e)
	}
	return entries
}

// dropped are the values that only their own block reads in a forward pass. What took other ranks stays.
func dropped(forward []entry, wanted []*node) map[*node]bool {
	dropped := map[*node]bool{}
	for _, e := range forward {
		n := e.Node
		if n.block != 0 && !runsOnce(n.op) {
			dropped[n] = true
		}
		for _, x := range n.in {
			if x.block != n.block {
				delete(dropped, x)
			}
		}
	}
	for _, n := range wanted {
		delete(dropped, n)
	}
	return dropped
}

// runsOnce reports whether an operator must not be repeated: it waits for other ranks, or may have state.
func runsOnce(o op.Op) bool {
	_, foreign := o.(opaque)
	return foreign || o == op.Op(op.AllSum{}) || o == op.Op(op.Leave{})
}
