package model

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/program"
)

// addRecomputation replaces a batch's training pass with one that recomputes activations, if that takes less
// memory. The backward pass keeps its original operators, so the gradients are bitwise identical.
func addRecomputation(b *Batch) error {
	r, err := newTrace(b)
	if err != nil {
		return err
	}
	wanted, err := r.read(r.train)
	if err != nil {
		return err
	}
	losses := root(wanted[b.Losses])
	f := r.flow(losses, losses).deepestFirst()
	f.outline().markBlocks()
	s := autodiff.New(r.tape)
	if err := s.WantAll(f.ops...); err != nil {
		return err
	}
	forward, listed := slices.Clip(s.Entries), map[entry]bool{}
	for _, e := range forward {
		listed[e] = true
	}
	backward := slices.DeleteFunc(r.entries, func(e entry) bool { return listed[e] })
	s.Entries, s.Wanted = append(forward, r.byBlock(backward, dropped(forward, wanted), wanted)...), wanted
	s.Entries = append(forward, recomputed(s, len(forward))...)
	smaller, err := plan(s, dryRun{}, nil)
	if err != nil || smaller.Program.Bytes() >= r.train.Program.Bytes() {
		return err
	}
	train, predict := r.train, r.predict // modify these in place, because the batch's After hook references them
	*train = *smaller
	b.Otherwise = nil
	b.Load = func(on program.Device) (Pass, Pass, error) {
		if err := train.load(on); err != nil {
			return nil, nil, err
		}
		if err := predict.load(on); err != nil {
			return nil, nil, errors.Join(err, train.Close())
		}
		return train, predict, nil
	}
	return nil
}

// byBlock reorders a backward pass to process one activation checkpointing block at a time, from last to first. The
// original order may compute the whole gradient of one shared weight before that of the next. Each such gradient
// reads all blocks, so all their recomputed activations would stay in memory. Gradient-ready notifications and
// all-reduces keep their relative order.
func (t *tape) byBlock(backward []entry, dropped map[*node]bool, wanted []*node) (ordered []entry) {
	needs := map[*node]int{} // the earliest block that each value needs; blocks are numbered -1, -2 and so on
	for n := range dropped {
		needs[n] = n.block
	}
	type task struct {
		entry
		block int
	}
	var tasks []task // gradients; other values are computed when a gradient needs them
	gradient, pending := map[*node]bool{t.mask: true, t.weights: true}, map[*node]bool{}
	fixed := math.MinInt // the block of the last entry that must keep its order
	for _, e := range backward {
		n, block := e.Node, math.MinInt
		for _, x := range append(slices.Clip(n.in), n) {
			if b, ok := needs[x]; ok {
				block = max(block, b)
			}
			gradient[n] = gradient[n] || gradient[root(x)]
		}
		inOrder := e.Announce || runsOnce(n.op)
		if inOrder {
			block = max(block, fixed)
			fixed = block
		}
		if !e.Announce {
			needs[n], pending[n] = block, true
		}
		if inOrder || gradient[n] || slices.Contains(wanted, n) {
			tasks = append(tasks, task{e, block})
		}
	}
	slices.SortStableFunc(tasks, func(a, b task) int { return cmp.Compare(a.block, b.block) })
	var list func(n *node)
	list = func(n *node) {
		if !pending[n] {
			return
		}
		delete(pending, n)
		for _, x := range n.in {
			list(x)
		}
		ordered = append(ordered, entry{Node: n})
	}
	for _, x := range tasks {
		list(x.Node)
		if x.Announce {
			ordered = append(ordered, x.entry)
		}
	}
	return ordered
}
