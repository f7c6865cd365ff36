package trees

import (
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// exchange reduce-scatters the gradient histograms of all ranks. Each rank owns a range of columns, and only the
// owner receives and stores their sums and searches them for splits. The buffer holds the histograms of several
// tree nodes, grouped by owner. Each histogram has one or two arrays, called planes, which are padded to the length
// in the field part:
//
//	buffer:  | for rank 0: node 0, node 1, … | for rank 1: node 0, node 1, … |
//	a node:  | plane 0: gradient and hessian sums | plane 1, if needed: row counts |
type exchange struct {
	executor
	firstColumn, firstCell []int // start of each rank's range, followed by the end
	part, planes           int
	batch                  int // maximum number of nodes in the buffer
	buffer                 []int64
	shared                 bool      // the buffer was allocated by the communicator
	free                   [][]int64 // free list of histogram parts
	room                   int       // number of parts that may still be allocated
}

// newExchange allocates the buffer for reduce-scattering histograms, and divides the columns so that every rank
// owns about the same number of histogram cells. planes is 2 if histograms also count rows, and otherwise 1.
func newExchange(t executor, g *grid, planes int, b budget) *exchange {
	x := &exchange{executor: t, planes: planes, part: 1}
	column, cell := 0, 0
	for rank := range t.Size() + 1 {
		for column < len(g.columns) && 2*cell+g.columns[column].bins < 2*g.cells*rank/t.Size() {
			column, cell = column+1, g.columns[column].end()
		}
		x.firstColumn, x.firstCell = append(x.firstColumn, column), append(x.firstCell, cell)
		x.part = max(x.part, cell-x.firstCell[max(rank-1, 0)])
	}
	bytes := 8 * planes * x.part
	x.batch, x.room = min(max(1, b.batch/(bytes*t.Size())), 256), b.kept/bytes
	memory, err := t.Comm().Alloc(x.batch * bytes * t.Size())
	if x.shared = err == nil; x.shared {
		x.buffer = kernels.As[int64](kernels.Vector{Type: kernels.Int64, Bytes: memory})
	} else { // a host that is short of shared memory incurs an extra copy
		x.buffer = make([]int64, x.batch*bytes*t.Size()/8)
	}
	return x
}

func (x *exchange) close() error {
	if !x.shared {
		return nil
	}
	return x.Comm().Free(kernels.Of(x.buffer).Bytes)
}

// owner returns the rank that receives and searches the histogram sums of a column.
func (x *exchange) owner(column int) int {
	next, _ := slices.BinarySearch(x.firstColumn, column+1)
	return next - 1
}

// cells returns the buffer region for the columns that rank owner owns, in the histogram of one node of a batch.
// batch is the number of nodes in the buffer. Plane 0 holds gradient and hessian sums, and plane 1 holds row
// counts.
func (x *exchange) cells(owner, node, batch, plane int) []int64 {
	return x.buffer[((owner*batch+node)*x.planes+plane)*x.part:][:x.part]
}

// own returns the buffer region for this rank's columns in the histogram of one node of a batch, including row
// counts if there are any.
func (x *exchange) own(node, batch int) []int64 {
	return x.cells(x.Rank(), node, batch, 0)[:x.planes*x.part]
}

// reduce reduce-scatters the histograms of a batch of nodes, so that each rank holds the global sums for its own
// columns. It is collective.
func (x *exchange) reduce(batch int) error {
	if x.Size() == 1 {
		return nil
	}
	n := batch * x.planes * x.part
	return x.waitIn(func() error {
		return x.Comm().ReduceScatter(kernels.Of(x.buffer[x.Rank()*n:][:n]), kernels.Of(x.buffer[:x.Size()*n]), kernels.Sum)
	})
}

// take returns a buffer for caching this rank's part of a node's histogram, or nil if the memory budget is
// exhausted. It succeeds or fails on all ranks alike.
func (x *exchange) take() (part []int64) {
	if last := len(x.free) - 1; last >= 0 {
		part, x.free = x.free[last], x.free[:last]
	} else if x.room > 0 {
		part, x.room = make([]int64, x.planes*x.part), x.room-1
	}
	return part
}

// release returns the cached histogram of l, if it has one, to the free list.
func (x *exchange) release(l *leaf) {
	if l.kept != nil {
		x.free, l.kept = append(x.free, l.kept), nil
	}
}

// agree all-gathers the best split that each rank found for each leaf, and sets the leaf's split to the best
// overall. It is collective.
func (x *exchange) agree(leaves []*leaf) error {
	if x.Size() == 1 {
		return nil
	}
	var own []int64
	for _, l := range leaves {
		own = l.best.appendTo(own)
	}
	all := make([]int64, x.Size()*len(own))
	if err := x.waitIn(func() error { return x.Comm().AllGather(kernels.Of(all), kernels.Of(own)) }); err != nil {
		return err
	}
	for i := range x.Size() * len(leaves) {
		leaves[i%len(leaves)].best.consider(splitOf(all[i*splitWords:]))
	}
	return nil
}
