package trees

import (
	"container/heap"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// grower grows decision trees on the rows of all ranks. Every rank makes the same split decisions from the same
// histogram sums.
type grower struct {
	executor
	o        Options
	grid     *grid
	rows     *rows
	exchange *exchange
	planes   int
	tasks    []int      // column boundaries of the split search tasks (see ownTasks)
	counters []*counter // by thread
	unused   []int      // if not nil, the columns that no tree splits by

	// State of the current tree.
	output  int
	scale   scale
	rules   rules
	leftOut []bool // columns that are not in the sample
	tree    tree
}

// leaf is a node of the growing tree that has no children yet.
type leaf struct {
	sum
	bounds
	at, depth int
	spans     []span  // its rows on this rank, by stretch
	kept      []int64 // this rank's part of its histogram, or nil
	best      split
}

// newGrower returns a grower. The caller must close the grower's exchange field, which holds the communication
// buffer. unitHessians is true if every row's hessian is 1. The hessian sums then equal the row counts, so rows
// need not be counted separately.
func newGrower(t executor, o Options, r *rows, unitHessians bool, b budget) *grower {
	g := &grower{executor: t, o: o, grid: r.grid, rows: r, planes: 1, counters: make([]*counter, t.threads)}
	if unitHessians {
		g.o.LeastWeight = max(o.LeastWeight, float64(o.LeastRows))
	} else if o.LeastRows > 1 {
		g.planes = 2
	}
	g.exchange = newExchange(t, r.grid, g.planes, b)
	g.tasks = g.ownTasks()
	return g
}

// grow grows the tree for one output in a boosting round from the training rows' gradients, and adds the tree's
// predictions to their scores. It is collective.
func (g *grower) grow(o *objective, round, output int, s scale) (tree, error) {
	number := round*len(o.base) + output
	g.output, g.scale, g.tree = output, s, tree{{}}
	// With 16 fractional bits, L2 adds to a sum of hessians without rounding, which promising requires.
	g.rules = rules{
		l1: float64(g.o.L1 * s.g), l2: math.Round(g.o.L2*s.h*0x1p16) / 0x1p16, leastWeight: max(g.o.LeastWeight*s.h, 1),
		leastGain: g.o.LeastGain * s.g / s.h * s.g, leastRows: int64(g.o.LeastRows),
	}
	g.leftOut = leaveOut(len(g.grid.columns), g.o.SampleColumns, key(g.o.Seed, forColumns, number))
	if g.unused != nil {
		g.leftOut = make([]bool, len(g.grid.columns))
		for _, column := range g.unused {
			g.leftOut[column] = true
		}
	}
	sample, total, err := g.rows.quantise(g.executor, draw{s, output, key(g.o.Seed, forRounding, number), key(g.o.Seed, forRows, round), g.o.SampleRows})
	if err != nil {
		return nil, err
	}
	g.rules.treeRows = total.rows
	most := o.largestStep() / g.o.Rate * s.g / s.h
	leaves, err := g.branch(&leaf{sum: total, bounds: bounds{-most, most}, spans: slices.Clone(sample)})
	if err != nil {
		return nil, err
	}
	for _, l := range leaves {
		g.exchange.release(l)
		value, _ := g.rules.value(l.cell, l.bounds)
		g.tree[l.at] = node{column: -1, value: float32(value * s.h / s.g * g.o.Rate), cover: g.cover(l)}
	}
	if o.name == Quantile {
		if err := g.refit(leaves, o); err != nil {
			return nil, err
		}
	}
	return g.tree, g.each(len(sample), func(i, _ int) {
		s := &g.rows.stretches[i]
		for _, l := range leaves {
			s.raise(l.spans[i], output, g.tree[l.at].value)
		}
		g.rows.descend(s, span{sample[i].end, uint32(len(s.order))}, g.tree, 0, output)
	})
}

func (g *grower) cover(l *leaf) float32 { return float32(float64(uint32(l.cell)) / g.scale.h) }

// leaveOut marks the columns that are excluded from a column sample. At least one column is included.
func leaveOut(columns int, fraction float64, key uint64) []bool {
	if fraction == 1 {
		return nil
	}
	out, wanted := make([]bool, columns), max(1, uint64(math.Round(fraction*float64(columns))))
	for c := range out {
		if out[c] = random(key, c)%uint64(columns-c) >= wanted; !out[c] {
			wanted--
		}
	}
	return out
}

// branch repeatedly splits leaves, beginning with the root, until the limits on depth, leaves or gain stop it. It
// returns the final leaves.
func (g *grower) branch(root *leaf) (leaves []*leaf, err error) {
	var open byGain
	for fresh, families := []*leaf{root}, []family{{counted: root}}; ; {
		if len(families) > 0 {
			if err := g.search(families); err != nil {
				return nil, err
			}
		}
		for _, l := range fresh {
			if l.best.gain > 0 {
				heap.Push(&open, l)
			} else {
				leaves = append(leaves, l)
			}
		}
		if len(open) == 0 || g.full() {
			return append(leaves, open...), nil
		}
		var parents []*leaf
		if g.o.Leaves > 0 {
			parents = append(parents, heap.Pop(&open).(*leaf))
		} else {
			parents, open = open, nil
		}
		if fresh, err = g.divide(parents); err != nil {
			return nil, err
		}
		families = g.plan(parents, fresh)
	}
}

func (g *grower) full() bool { return len(g.tree) == 2*g.o.Leaves-1 }

// divisible reports whether a leaf could be split within the limits on depth, leaves, rows and weight.
func (g *grower) divisible(l *leaf) bool {
	return l.depth < g.o.Depth && !g.full() && l.rows >= 2*max(1, g.rules.leastRows) && float64(uint32(l.cell)) >= 2*g.rules.leastWeight
}

// divide applies the best split of each parent leaf and partitions its rows. It returns the children, two per
// parent. It is collective.
func (g *grower) divide(parents []*leaf) ([]*leaf, error) {
	var children []*leaf
	for _, p := range parents {
		at, stretches := len(g.tree), len(p.spans)
		gain := float32(min(p.best.gain*g.scale.h/g.scale.g/g.scale.g, math.MaxFloat32))
		g.tree[p.at] = node{column: int32(p.best.column), left: int32(at), set: p.best.set, cover: g.cover(p), gain: gain}
		g.tree = append(g.tree, node{}, node{})
		left := &leaf{sum: sum{cell: p.best.left}, bounds: p.bounds, at: at, depth: p.depth + 1, spans: p.spans}
		right := &leaf{sum: p.minus(left.sum), bounds: p.bounds, at: at + 1, depth: p.depth + 1, spans: make([]span, stretches)}
		// Under a monotone constraint, leaves on each side must not cross the midpoint of the two children's
		// values.
		a, _ := g.rules.value(left.cell, p.bounds)
		b, _ := g.rules.value(right.cell, p.bounds)
		switch middle := (a + b) / 2; g.grid.columns[p.best.column].direction {
		case 1:
			left.high, right.low = middle, middle
		case -1:
			left.low, right.high = middle, middle
		}
		children = append(children, left, right)
	}
	err := g.each(len(g.rows.stretches), func(s, _ int) {
		for i, p := range parents {
			children[2*i].spans[s], children[2*i+1].spans[s] = g.rows.partition(&g.rows.stretches[s], p.spans[s], &g.tree[p.at])
		}
	})
	if err != nil || children[0].depth == g.o.Depth || g.full() {
		return children, err
	}
	lefts := make([]int64, len(parents))
	for i := range lefts {
		lefts[i] = rowsIn(children[2*i].spans)
	}
	err = g.AllSum(kernels.Of(lefts))
	for i, p := range parents {
		children[2*i].rows, children[2*i+1].rows = lefts[i], p.rows-lefts[i]
	}
	return children, err
}

// plan chooses which of the new children need a histogram built from their rows. If the parent's histogram is
// cached, only the smaller child does, and its sibling's is derived by subtraction. Otherwise both do.
func (g *grower) plan(parents, children []*leaf) (families []family) {
	for i, p := range parents {
		small, large := children[2*i], children[2*i+1]
		if small.rows > large.rows {
			small, large = large, small
		}
		if p.kept != nil && g.divisible(large) {
			large.kept, p.kept = p.kept, nil
			families = append(families, family{small, large})
			continue
		}
		g.exchange.release(p)
		for _, l := range []*leaf{small, large} {
			if g.divisible(l) {
				families = append(families, family{counted: l})
			}
		}
	}
	return families
}

// byGain is a heap of leaves ordered by split gain. Ties go to the oldest leaf.
type byGain []*leaf

func (h byGain) Len() int { return len(h) }

func (h byGain) Less(i, j int) bool {
	a, b := h[i], h[j]
	return a.best.gain > b.best.gain || a.best.gain == b.best.gain && a.at < b.at
}

func (h byGain) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *byGain) Push(l any) { *h = append(*h, l.(*leaf)) }

func (h *byGain) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
