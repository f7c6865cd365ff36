package gradsync

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// MaxTableRows is the maximum number of rows in a sparse or row-sharded embedding table. Row indices are stored as
// float32, which represents every integer up to this limit.
const MaxTableRows = 1 << 24

// sparseRows all-gathers the sparse gradients of a step:
//
//	rank 0   row 7, row 2          ─┐ counts, then     each rank adds them up
//	rank 1   row 2, row 9, row 4   ─┘ rows, gathered   row 7, row 2, row 9, row 4
//
// Its buffers grow to the size of the largest step and are reused.
type sparseRows struct {
	list []sparseParam
	at   []int          // parameter -> index in list, or -1 for a dense gradient
	of   []*tensor.Rows // parameter -> its gradient over all ranks, or nil

	own    []int64 // elements that this rank sends, by table
	counts []int64 // the same for all ranks, concatenated
	cut    []int   // elements per rank for one table
	pool   []float32
}

// sparseParam is a parameter with a sparse gradient.
type sparseParam struct {
	name string
	own  rowSum // this rank's gradient
	all  rowSum // summed over all ranks; unused with a single rank
}

// newSparseRows returns the buffers for exchanging sparse gradients among the given number of ranks. The second
// argument lists the indices in params of the parameters with sparse gradients. If it is empty, the result is nil.
func newSparseRows(params []tensor.Tensor, of []int, ranks int) (*sparseRows, error) {
	if len(of) == 0 {
		return nil, nil
	}
	x := &sparseRows{
		list: make([]sparseParam, len(of)), at: slices.Repeat([]int{-1}, len(params)), of: make([]*tensor.Rows, len(params)),
		own: make([]int64, len(of)), counts: make([]int64, len(of)*ranks), cut: make([]int, ranks),
	}
	for i, param := range of {
		p := params[param]
		if len(p.Shape) != 2 || p.Shape[0] > MaxTableRows {
			return nil, fmt.Errorf("parameter %s of shape %v can't have a sparse gradient: want rows × width, of at most %d rows", p.Name, p.Shape, MaxTableRows)
		}
		t := &x.list[i]
		x.at[param] = i
		t.name, t.own = p.Name, newRowSum(p.Shape[0], p.Shape[1])
		x.of[param] = &t.own.Rows
		if ranks > 1 {
			t.all = newRowSum(p.Shape[0], p.Shape[1])
			x.of[param] = &t.all.Rows
		}
	}
	return x, nil
}

// begin resets the gradients for a new step.
func (x *sparseRows) begin() {
	if x == nil {
		return
	}
	for i := range x.list {
		x.list[i].own.clear()
	}
}

// rows returns the summed sparse gradient of each parameter. Dense parameters have nil.
func (x *sparseRows) rows() []*tensor.Rows {
	if x == nil {
		return nil
	}
	return x.of
}

// has reports whether a parameter's gradient is sparse.
func (x *sparseRows) has(param int) bool { return x != nil && x.at[param] >= 0 }

// add accumulates a micro-batch's gradient of a sparse parameter.
func (x *sparseRows) add(param int, grad []float32) {
	own := &x.list[x.at[param]].own
	own.add(tensor.Rows{Width: own.Width, Packed: grad})
}

// gather all-gathers the ranks' sparse gradients of all embedding tables, and sums them on every rank. It is
// collective.
func (x *sparseRows) gather(c *collective.Comm) error {
	if x == nil || c.Size() == 1 {
		return nil
	}
	for i := range x.list {
		x.own[i] = int64(len(x.list[i].own.Packed))
	}
	if err := c.AllGather(kernels.Of(x.counts), kernels.Of(x.own)); err != nil {
		return fmt.Errorf("rows touched by each rank: %w", err)
	}
	for i := range x.list {
		if err := x.exchange(c, i); err != nil {
			return fmt.Errorf("rows of %s: %w", x.list[i].name, err)
		}
	}
	return nil
}

// exchange all-gathers the ranks' sparse gradients of the i-th embedding table, and sums them.
func (x *sparseRows) exchange(c *collective.Comm, i int) error {
	t, total := &x.list[i], 0
	for rank := range x.cut {
		x.cut[rank] = int(x.counts[rank*len(x.list)+i])
		total += x.cut[rank]
	}
	x.pool = slices.Grow(x.pool[:0], total)[:total]
	t.all.clear()
	if total == 0 {
		return nil
	}
	if err := c.AllGatherV(kernels.Of(x.pool), x.cut, kernels.Of(t.own.Packed)); err != nil {
		return err
	}
	t.all.add(tensor.Rows{Width: t.own.Width, Packed: x.pool})
	return nil
}
