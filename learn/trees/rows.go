package trees

import (
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// stretchRows is roughly the number of rows in a stretch, a group of rows that is partitioned among tree nodes
// independently of the other rows. A stretch's scores and row order fit in the CPU cache, so the cost per row does
// not depend on the table size.
const stretchRows = 16 << 10

// rows holds this rank's rows of a table, with their histogram bins, current scores and gradients.
type rows struct {
	grid      *grid
	sparse    bool
	blocks    []block
	stretches []stretch
	scores    []float32 // block after block
	pairs     []int64   // packed gradients and hessians, in the same layout; nil for validation rows
	snapshots snapshots
}

// block is a table block together with its histogram bins, current scores and gradients.
type block struct {
	table.Block
	binned
	begin, end uint32    // its rows' numbers within the stretch
	scores     []float32 // output after output, without the base
	pairs      []int64   // same layout; gradient pairs, later quantized to cells in place
}

// stretch is a run of consecutive blocks, about stretchRows rows in all, whose rows are partitioned among tree
// nodes together.
type stretch struct {
	blocks []block
	order  []uint32 // row indices, grouped by node and ascending within each node
	spare  []uint32 // scratch space of the same length
}

// span is the range of stretch.order that lists the rows of one tree node.
type span struct{ begin, end uint32 }

func rowsIn(spans []span) (n int64) {
	for _, s := range spans {
		n += int64(s.end - s.begin)
	}
	return n
}

// newRows allocates scores for this rank's binned blocks, and groups the blocks into cache-sized runs (see
// stretch). It also allocates gradients if the argument trained is true, meaning that these are training rows.
func newRows(g *grid, sparse bool, share []table.BinnedBlock, outputs int, trained bool) *rows {
	n := 0
	for _, b := range share {
		n += b.Rows
	}
	r := &rows{grid: g, sparse: sparse, blocks: make([]block, len(share)), scores: make([]float32, n*outputs)}
	if trained {
		r.pairs = make([]int64, n*outputs)
	}
	at, first, length := 0, 0, 0
	for i, in := range share {
		b := &r.blocks[i]
		*b = block{Block: in.Block, binned: g.view(in), begin: uint32(length), end: uint32(length + in.Rows)}
		b.scores = r.scores[at:][:in.Rows*outputs]
		if trained {
			b.pairs = r.pairs[at:][:in.Rows*outputs]
		}
		at, length = at+in.Rows*outputs, length+in.Rows
		if length >= stretchRows || i == len(share)-1 {
			r.stretches = append(r.stretches, stretch{r.blocks[first : i+1], make([]uint32, length), make([]uint32, length)})
			first, length = i+1, 0
		}
	}
	return r
}

func (s *stretch) all() span { return span{0, uint32(len(s.order))} }

// reset restores the natural row order within a span of s.order, so that its rows form the root of a new tree. It
// returns the span.
func (s *stretch) reset(in span) span {
	order := s.order[in.begin:in.end]
	for i := range order {
		order[i] = in.begin + uint32(i)
	}
	return in
}

// partition applies the split of tree node n to the node's rows, which are listed in the given range of s.order. It
// reorders that range stably, with the left child's rows first, and returns the range of each child.
func (r *rows) partition(s *stretch, in span, n *node) (left, right span) {
	order, done, lefts := s.order[in.begin:in.end], 0, 0
	for j := 0; done < len(order); j++ {
		b := &s.blocks[j]
		switch {
		case order[done] >= b.end:
		case r.sparse:
			done, lefts = r.grid.partitionSparse(b, n, order, s.spare, done, lefts)
		default:
			done, lefts = partitionDense(b.byColumn[int(n.column)*b.Rows:][:b.Rows], b.begin, &n.set, order, s.spare, done, lefts)
		}
	}
	copy(order[lefts:], s.spare)
	middle := in.begin + uint32(lefts)
	return span{in.begin, middle}, span{middle, in.end}
}

// partitionDense divides one dense block's rows between the children of a split. bins holds the block's bins in the
// split column, begin is the number of its first row, and left is the set of bins that go left. Starting at
// order[done], it compacts the left child's rows into order, which has lefts of them so far, and copies the others
// to right. It returns the new values of done and lefts. Each row is written to both sides and only one side
// advances, because a branch would be mispredicted.
//
//go:noinline
func partitionDense(bins []uint8, begin uint32, left *set, order, right []uint32, done, lefts int) (int, int) {
	for ; done < len(order); done++ {
		row := order[done]
		at := uint(row - begin)
		if at >= uint(len(bins)) {
			break
		}
		order[lefts], right[done-lefts] = row, row
		lefts += left.bit(bins[at])
	}
	return done, lefts
}

// partitionSparse is like partitionDense, for a sparse block.
func (g *grid) partitionSparse(b *block, n *node, order, right []uint32, done, lefts int) (int, int) {
	c := &g.columns[n.column]
	for ; done < len(order) && order[done] < b.end; done++ {
		row, bin := order[done], c.zero
		cells := b.cellsOf(row)
		if i, _ := slices.BinarySearch(cells, int32(c.first)); i < len(cells) && int(cells[i]) < c.end() {
			bin = uint8(int(cells[i]) - c.first)
		}
		order[lefts], right[done-lefts] = row, row
		lefts += n.set.bit(bin)
	}
	return done, lefts
}

// raise adds a leaf's value to the score, for the given model output, of each row in the given range of s.order.
func (s *stretch) raise(in span, output int, value float32) {
	order := s.order[in.begin:in.end]
	for j := 0; len(order) > 0; j++ {
		b := &s.blocks[j]
		scores, begin, i := b.scores[output*b.Rows:][:b.Rows], b.begin, 0
		for ; i < len(order) && uint(order[i]-begin) < uint(len(scores)); i++ {
			scores[order[i]-begin] += value
		}
		order = order[i:]
	}
}

// descend routes the rows in the given range of s.order down tree t, starting from node t[at]. It adds the value of
// the leaf that each row reaches to the row's score for the given model output.
func (r *rows) descend(s *stretch, in span, t tree, at int32, output int) {
	switch n := &t[at]; {
	case in.begin == in.end:
	case n.column < 0:
		s.raise(in, output, n.value)
	default:
		left, right := r.partition(s, in, n)
		r.descend(s, left, t, n.left, output)
		r.descend(s, right, t, n.left+1, output)
	}
}

// apply runs the rows in a span of s through one round's trees, and adds the predictions to their scores.
func (r *rows) apply(s *stretch, in span, trees []tree) {
	for output, t := range trees {
		r.descend(s, s.reset(in), t, 0, output)
	}
}
