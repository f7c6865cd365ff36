package model

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/op"
)

// Recompute enables activation checkpointing for the whole network. Backward then keeps only the activations
// between blocks of layers, and recomputes the rest. The blocks are chosen to minimize memory. Recompute discards
// the compiled passes, so Compile must be called again.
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

// Recomputed implements nn.Recompute. It calls describe, and puts all operators recorded during the call into one
// activation checkpointing block. Nested calls join the outer block.
func (t *tape) Recomputed(describe func()) {
	if t.block == 0 {
		t.block = t.nodes + 1
		defer func() { t.block = 0 }()
	}
	describe()
}

// markBlocks divides the network into activation checkpointing blocks, and assigns each operator that has no block
// yet. The last block is not checkpointed, because its backward pass follows immediately.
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

// blocks groups a network's segments into activation checkpointing blocks, and returns the index at which each
// block starts. inner[i] is the size of segment i's activations, and borders[i] is the size of its inputs.
//
// It minimizes the memory needed: the inputs of all blocks, plus the activations of the largest block. To do so it
// tries a range of limits on the block size, as in Chen et al. 2016 (Training Deep Nets with Sublinear Memory Cost,
// appendix A).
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

// recomputed returns the backward pass, s.Entries[forward:], with recomputation inserted. Before an entry reads a
// value from inside a checkpointed block, a copy of the value's operator recomputes it. The copies are not added to
// the tape, which would merge them with their originals. Dropout masks depend only on the sample and layer, so the
// copies reproduce them.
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

// dropped returns the activations that checkpointing discards: those that the forward pass reads only within their
// own block. Results of collectives are kept.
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

// runsOnce reports whether activation checkpointing must not recompute an operator, because it is a collective or
// may have state.
func runsOnce(o op.Op) bool {
	_, foreign := o.(opaque)
	return foreign || o == op.Op(op.AllSum{}) || o == op.Op(op.Leave{})
}
