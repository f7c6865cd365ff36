package worker

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A portion identifies one shard of every row-sharded embedding table. part is the shard's index, and parts is the
// number of shards.
type portion struct{ part, parts int }

// of returns the portion's row range in t.
func (p portion) of(t Table) (from, to int) { return cut.Share(t.Rows, p.part, p.parts) }

// partOf returns the index of the shard that contains row, given the total number of rows and shards.
func partOf(row, rows, parts int) int {
	each, longer := rows/parts, rows%parts
	if row < longer*(each+1) {
		return row / (each + 1)
	}
	return (row - longer) / each
}

// A tableShare is a shard of the embedding tables that a rank holds: one range of rows from each table.
type tableShare struct {
	portion
	ranges []*rowRange // by table
}

// A rowRange is a range of an embedding table's rows, with its own optimizer.
type rowRange struct {
	cut           Cut
	weights, best []float32
	tensors       []Tensor // per-row tensors: weights, moments and best weights
	optimizer     SparseOptimizer
	counters      []Tensor // other optimizer state, equal to that of the state's optimizer
	sum           Rows     // a step's gradients, with indices relative to the range

	grads [1]Tensor // for StepRows
	rows  [1]*Rows
}

// newShare allocates the embedding table shard for portion p, with zero weights and fresh optimizer state.
func (t *tables) newShare(p portion) (*tableShare, error) {
	share := &tableShare{portion: p}
	for _, table := range t.list {
		from, to := p.of(table)
		r := &rowRange{cut: Cut{Whole: []int{table.Rows, table.Width}, From: from, To: to}, sum: Rows{Width: table.Width}}
		r.weights, r.rows[0] = make([]float32, (to-from)*table.Width), &r.sum
		r.tensors = []Tensor{{Name: table.Name, Shape: r.cut.Shape(), Data: kernels.Of(r.weights)}}
		r.optimizer = t.st.Optimizer.(ShardableOptimizer).Another().(SparseOptimizer)
		kept, err := r.optimizer.Init(r.tensors[:1:1])
		if err != nil {
			return nil, fmt.Errorf("optimizer: %w", err)
		}
		for _, k := range kept {
			if !slices.Equal(k.Shape, r.tensors[0].Shape) {
				r.counters = append(r.counters, k)
				continue
			}
			k.Name = optimizerPrefix + k.Name
			r.tensors = append(r.tensors, k)
		}
		if t.st.Validation.KeepBest {
			r.best = make([]float32, len(r.weights))
			r.tensors = append(r.tensors, Tensor{Name: bestPrefix + table.Name, Shape: r.cut.Shape(), Data: kernels.Of(r.best)})
		}
		share.ranges = append(share.ranges, r)
	}
	return share, nil
}

// count copies the counters of the state's optimizer to the shard's optimizers.
func (s *tableShare) count(st *State) error {
	for _, r := range s.ranges {
		for _, c := range r.counters {
			i := slices.IndexFunc(st.optimizer, func(t Tensor) bool { return t.Name == c.Name && len(t.Data.Bytes) == len(c.Data.Bytes) })
			if i < 0 {
				return BadInput(fmt.Errorf("%T keeps %s, which is not in the shape of its table and can't be divided: "+
					"use another optimizer, or an Embedding that is not Divided", st.Optimizer, c.Name))
			}
			copy(c.Data.Bytes, st.optimizer[i].Data.Bytes)
		}
	}
	return nil
}

// initialise sets the weights to their rows of the tables' initial values.
func (s *tableShare) initialise(list []Table) {
	for k, r := range s.ranges {
		before, to := r.cut.From*list[k].Width, r.weights
		for run := range list[k].Initial {
			skipped := min(before, len(run))
			before -= skipped
			if to = to[copy(to, run[skipped:]):]; len(to) == 0 {
				break
			}
		}
	}
}

// update runs the optimizer on the shard's rows, with the summed gradients of a step and the rate and factor in u.
func (s *tableShare) update(u tableUpdate) error {
	for _, r := range s.ranges {
		if err := r.optimizer.StepRows(u.rate, u.factor, r.tensors[:1], r.grads[:], r.rows[:]); err != nil {
			return fmt.Errorf("optimizer: %w", err)
		}
	}
	return nil
}

// bytes returns the memory of table rows [from, to) in each of the range's tensors.
func (r *rowRange) bytes(from, to int) (each [][]byte) {
	for _, t := range r.tensors {
		row := t.Data.Type.Bytes(r.sum.Width)
		each = append(each, t.Data.Bytes[(from-r.cut.From)*row:(to-r.cut.From)*row])
	}
	return each
}
