package worker

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
)

// HasEmbeddingTables is a Model with embedding tables that are sharded by row across the ranks. The model itself
// holds none of their rows. Before each pass, the session calls Numbers to find the rows that the inputs need,
// fetches those rows, and writes them to the buffers that Supply returns.
type HasEmbeddingTables = Tabled

// Tabled is the original name of [HasEmbeddingTables], which documents it.
type Tabled interface {
	Model
	// DividedTables returns the row-sharded tables. They are not included in Params.
	DividedTables() []Table
	// Numbers returns, for each table, the row indices that the current inputs look up. An index may repeat.
	Numbers() ([][]float32, error)
	// Supply returns, for each table, the buffer to fill with the rows that Numbers lists, one row per index. The
	// next Backward, Forward or Score reads the rows from there. Backward calls ready with their gradients, in the
	// same order.
	Supply(ready func(table int, grad []float32)) [][]float32
}

// A Table describes a row-sharded embedding table with Rows × Width elements.
type Table struct {
	Name        string
	Rows, Width int
	// Initial yields all initial values in order, in chunks. It may reuse a chunk's memory.
	Initial iter.Seq[[]float32]
}

// dividedTables is the name for row-sharded tables in error messages.
const dividedTables = "an Embedding that is Divided"

// leastCopied is the smallest number of ranks for which each shard of the embedding tables is, by default, backed
// up on a second rank. With two ranks, backups would make each rank hold all rows.
const leastCopied = 3

// tables is the partitioning for row-sharded embedding tables. With n ranks, each table is divided into n row
// ranges. Shard i consists of range i of every table, with its optimizer state. Each rank owns one shard and may
// back up another, so a row can have two holders. A step runs as follows:
//
//	lookup           owners send the rows that a rank requests
//	gradients        go to both holders of a row, which sum them in rank order
//	control vector   no rank passes it until all have their gradients
//	update           both holders apply them, with bit-identical results
//
// So if any rank has applied a step, every other rank can apply it locally, even in the next generation.
type tables struct {
	st    *State
	model HasEmbeddingTables
	list  []Table
	s     *Session // the current session

	shares []*tableShare // local shards: the owned one, then the backup; more during a handover
	holds  [][]int       // by rank: its shard numbers, in that order
	step   int           // the step that the shards are at
	summed int           // the step whose gradients they hold, from 1; 0 for none
	last   tableUpdate   // the latest update that any rank is known to have applied
}

// A tableUpdate holds the learning rate and the gradient factor with which a step, counted from 1, updates the
// embedding tables.
type tableUpdate struct {
	step         int
	rate, factor float64
}

// prepareTables sets up the partitioning for the model's row-sharded tables, if it has any.
func (st *State) prepareTables() error {
	m, ok := st.Model.(HasEmbeddingTables)
	if !ok || len(m.DividedTables()) == 0 {
		return nil
	}
	t := &tables{st: st, model: m, list: m.DividedTables()}
	_, lazy := st.Optimizer.(SparseOptimizer)
	_, divisible := st.Optimizer.(ShardableOptimizer)
	switch {
	case st.divided():
		return incompatible("Split or Stages", dividedTables)
	case st.ShardParameters:
		return incompatible("ShardParameters", dividedTables)
	case st.Average != 0:
		return incompatible("Average", dividedTables)
	case !lazy || !divisible:
		return BadInput(fmt.Errorf("the table %s is row-sharded, which %T does not support: "+
			"use optimizer.SGD, Adam, AdamW, RMSProp or AdaGrad, or an Embedding that is not Divided", t.list[0].Name, st.Optimizer))
	}
	for _, table := range t.list {
		if table.Rows < 1 || table.Rows > gradsync.MaxTableRows || table.Width < 1 {
			return BadInput(fmt.Errorf("the table %s has %d rows of %d numbers: want 1 to %d rows", table.Name, table.Rows, table.Width, gradsync.MaxTableRows))
		}
	}
	st.tables = t
	return st.setPartitioning(t, dividedTables)
}

// lanes returns the number of communicator lanes (see collective.Lane) that a session needs. Embedding lookups get
// their own lane, because they run concurrently with the forward and backward pass.
func (st *State) lanes() int {
	if st.tables != nil {
		return lanes + 1
	}
	return lanes
}

// copies returns the number of ranks that hold each row in a job of the given size.
func (t *tables) copies(ranks int) int { return rowCopies(ranks, t.st.SecondCopy) }

func rowCopies(ranks int, secondCopy bool) int {
	if ranks >= leastCopied || ranks > 1 && secondCopy {
		return 2
	}
	return 1
}

func (t *tables) layout() string {
	var b strings.Builder
	for _, table := range t.list {
		fmt.Fprintf(&b, "%s [%d %d], divided, second copy %v\n", table.Name, table.Rows, table.Width, t.st.SecondCopy)
	}
	return b.String()
}

func (t *tables) initStepper(x *stepper) error {
	x.tables = newTableStep(t, x)
	return nil
}

// apply runs the optimizer step on the replicated parameters. The embedding tables are updated separately, by
// tables.update.
func (t *tables) apply(x *stepper, rate, factor float64) error {
	return update(t.st.Optimizer, rate, factor, x.params, x.reducer.Grads())
}

// update applies the current step to the tables. It does nothing on nil tables.
func (t *tables) update(rate, factor float64) error {
	if t == nil {
		return nil
	}
	t.last = tableUpdate{t.step + 1, rate, factor}
	return t.advance()
}

// skip advances the embedding tables' step count without applying the step's gradients.
func (t *tables) skip() {
	if t != nil {
		t.step, t.summed = t.step+1, 0
	}
}

// advance applies a step that this rank missed to its embedding table shards, using the summed gradients that they
// still hold. If no rank applied that step, the job skipped it, and advance only increments the step count.
func (t *tables) advance() error {
	t.skip()
	if t.last.step != t.step {
		return nil
	}
	for _, share := range t.shares {
		if err := share.update(t.last); err != nil {
			return err
		}
	}
	return nil
}

// keepBest saves the current rows of this rank's embedding table shards as the best weights.
func (t *tables) keepBest() {
	if t == nil {
		return
	}
	for _, share := range t.shares {
		for _, r := range share.ranges {
			copy(r.best, r.weights)
		}
	}
}

// parts returns the replicated tensors and this rank's own shard.
func (t *tables) parts(st *State) ([]checkpoint.Part, error) {
	parts := withCuts(st.all, nil, nil)
	for _, r := range t.shares[0].ranges {
		for _, tensor := range r.tensors {
			parts = append(parts, checkpoint.Part{Tensor: checkpoint.Tensor(tensor), Cut: r.cut})
		}
	}
	return parts, nil
}

// has reports whether a tensor is one of the tables.
func (t *tables) has(name string) bool {
	return t != nil && slices.ContainsFunc(t.list, func(table Table) bool { return table.Name == name })
}

// missing names the part of the state that no rank holds. It always returns "" (none), because tables.join recovers
// from lost rows by rolling back to a checkpoint.
func (t *tables) missing() string { return "" }
