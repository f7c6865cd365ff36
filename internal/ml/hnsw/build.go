package hnsw

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/tasks"
)

// Limits on a batch of rows to insert. The rows of one batch cannot link to each other, so a batch is at most
// 1/batchFraction of the rows already inserted. It is also at most largestBatch rows, to keep steps short.
const (
	batchFraction = 16
	largestBatch  = 1024
)

// A Share specifies this rank's portion of the work of building or evaluating a graph: its rank, the world size and
// its thread count.
type Share struct {
	Rank, Size int
	Threads    int
	Err        func() error // a non-nil result aborts the work; called only from the caller's goroutine
}

// A Builder inserts rows into a graph in batches, and divides the work among ranks. For each batch, all ranks call
// Search, Prune and Commit on identical graphs. Search and Prune return slices in which only this rank's results
// are filled in and the rest is zero. The caller must all-reduce them in place. Only Commit changes the graph.
type Builder struct {
	graph     *Graph
	share     Share
	effort    int
	order     []int32
	searchers []*Searcher

	batch  []int32   // rows of the current batch, which all belong to the same layers
	levels int       // the number of those layers
	found  []int32   // for each batch row and level, the adjacency list that Search found
	back   []reverse // the reverse of each link in found, sorted
	full   [][]reverse
	pruned []int32 // for each overflowing list in full, its replacement, sized for the bottom layer
}

// reverse is a back link from an existing node to a row of the batch being inserted. It packs the layer, the node
// that gets the link, and the row's position in the batch.
type reverse uint64

func newReverse(level int, owner int32, i int) reverse {
	return reverse(level)<<48 | reverse(owner)<<16 | reverse(i)
}

func (r reverse) list() (level int, owner int32) { return int(r >> 48), int32(r >> 16) }

func (r reverse) position() int { return int(uint16(r)) }

// Builder returns a Builder that continues from the graph's current state. effort is HNSW's efConstruction.
func (g *Graph) Builder(effort int, share Share) *Builder {
	return &Builder{graph: g, share: share, effort: effort, order: g.order(), searchers: g.searchers(share)}
}

// Search starts the next batch of rows and searches the graph for each row's neighbors. It returns their adjacency
// lists, which the caller must all-reduce in place before Prune.
func (b *Builder) Search() ([]int32, error) {
	g := b.graph
	from := g.Inserted()
	to := from + min(max(from/batchFraction, 1), largestBatch)
	for b.levels = 0; b.levels < len(g.layers) && from < g.layers[b.levels].nodes; b.levels++ {
		to = min(to, g.layers[b.levels].nodes)
	}
	b.batch = b.order[from:to]
	b.found = zeros(b.found, len(b.batch)*b.levels*(1+int(g.words[linksAt])))
	if from == 0 {
		return b.found, nil
	}
	return b.found, b.share.each(len(b.batch), b.searchers, func(s *Searcher, i int) {
		x := g.vectors.Row(int(b.batch[i]))
		s.descend(x, b.levels-1, noRow)
		for level := b.levels - 1; level >= 0; level-- {
			s.walk(x, level, b.effort, noRow)
			s.spare = append(s.spare[:0], s.best...)
			s.choose(b.foundList(i, level), s.spare)
		}
	})
}

// Prune selects new neighbors for the nodes whose adjacency lists would overflow with the back links to the current
// batch. It returns the new lists, which the caller must all-reduce in place before Commit.
func (b *Builder) Prune() ([]int32, error) {
	g := b.graph
	b.back, b.full = b.back[:0], b.full[:0]
	for i := range b.batch {
		for level := range b.levels {
			for _, row := range linked(b.foundList(i, level)) {
				b.back = append(b.back, newReverse(level, row, i))
			}
		}
	}
	slices.Sort(b.back)
	b.eachList(func(list []int32, more []reverse) {
		if !fit(list, more) {
			b.full = append(b.full, more)
		}
	})
	b.pruned = zeros(b.pruned, len(b.full)*(1+g.layers[0].room))
	return b.pruned, b.share.each(len(b.full), b.searchers, func(s *Searcher, i int) {
		level, owner := b.full[i][0].list()
		list := g.list(level, owner)
		s.best, s.rows = s.best[:0], append(s.rows[:0], linked(list)...)
		for _, r := range b.full[i] {
			s.rows = append(s.rows, b.batch[r.position()])
		}
		s.consider(g.vectors.Row(int(owner)), s.rows, len(s.rows))
		s.choose(b.prunedList(i)[:len(list)], s.best)
	})
}

// Commit inserts the current batch into the graph, using the results of Search and Prune. It returns the number of
// rows inserted.
func (b *Builder) Commit() int {
	for i, row := range b.batch {
		for level := range b.levels {
			copy(b.graph.list(level, row), b.foundList(i, level))
		}
	}
	full := 0
	b.eachList(func(list []int32, more []reverse) {
		if !fit(list, more) {
			copy(list, b.prunedList(full))
			full++
			return
		}
		for _, r := range more {
			list[0]++
			list[list[0]] = b.batch[r.position()]
		}
	})
	b.graph.words[insertedAt] += int32(len(b.batch))
	return len(b.batch)
}

// eachList calls f once for each existing adjacency list that is to gain links to rows of the current batch. It
// passes the list and those new links.
func (b *Builder) eachList(f func(list []int32, more []reverse)) {
	for rest := b.back; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n]>>16 == rest[0]>>16 {
			n++
		}
		f(b.graph.list(rest[0].list()), rest[:n])
		rest = rest[n:]
	}
}

func fit(list []int32, more []reverse) bool { return int(list[0])+len(more) < len(list) }

func (b *Builder) foundList(i, level int) []int32 {
	n := 1 + int(b.graph.words[linksAt])
	return b.found[(i*b.levels+level)*n:][:n]
}

func (b *Builder) prunedList(i int) []int32 {
	n := 1 + b.graph.layers[0].room
	return b.pruned[i*n:][:n]
}

// zeros returns n zeros, reusing old if it is large enough.
func zeros(old []int32, n int) []int32 {
	x := slices.Grow(old[:0], n)[:n]
	clear(x)
	return x
}

// searchers returns share.Threads new Searchers, or at least one, so that each thread has its own.
func (g *Graph) searchers(share Share) []*Searcher {
	all := make([]*Searcher, max(share.Threads, 1))
	for i := range all {
		all[i] = g.Searcher()
	}
	return all
}

// each calls f for the tasks in [0, n) that are assigned to this rank, round-robin. It uses one thread per
// searcher, and stops early if p.Err returns an error.
func (p Share) each(n int, searchers []*Searcher, f func(s *Searcher, i int)) error {
	mine := (n - p.Rank + p.Size - 1) / p.Size
	return tasks.Run(mine, len(searchers), func(k, thread int) { f(searchers[thread], p.Rank+k*p.Size) }, p.Err)
}
