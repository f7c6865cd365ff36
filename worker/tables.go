package worker

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Tabled is a Model with tables that the ranks divide among them. It holds none of their rows: before each
// pass the session asks which ones the inputs need, fetches them, and supplies them.
type Tabled interface {
	Model
	// DividedTables are those tables. They are not among Params.
	DividedTables() []Table
	// Numbers are the rows of each table that the inputs look up as they are now. A number may come more than once.
	Numbers() ([][]float32, error)
	// Supply is where the next Backward, Forward or Score takes those rows from, one for each number.
	// Backward calls ready with their gradients, in the same order.
	Supply(ready func(table int, grad []float32)) [][]float32
}

// Table is a parameter of Rows × Width numbers that no rank holds whole.
type Table struct {
	Name        string
	Rows, Width int
	// Initial yields all initial values in order, some at a time, in memory that it may use again.
	Initial iter.Seq[[]float32]
}

// dividedTables is what refusals call the tables.
const dividedTables = "an Embedding that is Divided"

// leastCopied is the number of ranks from which rows have a second copy unasked. Two would each hold everything.
const leastCopied = 3

// tables is the holding of a Tabled model. With n ranks each table is n ranges of rows, and a share is the
// same range of all tables, with its moments. A rank owns one share, and may keep a copy of another:
//
//	look-up     owners send the rows that a rank asks for
//	gradients   go to both holders of a row, which add them up in the order of the ranks
//	word        all ranks have their gradients, or none gets past it
//	update      both holders apply them, to the same bits
//
// So if any rank has applied a step, every other one can do so alone, even in the next generation.
type tables struct {
	st    *State
	model Tabled
	list  []Table
	s     *Session // the current one

	shares []*tableShare // that are here: the own one and then the copy, but more while ranks change
	holds  [][]int       // the parts of each rank, in that order
	step   int           // that the shares are of
	summed int           // the step whose gradients they hold, from 1; 0 for none
	last   tableUpdate   // the newest that any rank is known to have applied
}

// tableUpdate is what a step, counted from 1, does with the sums of its gradients.
type tableUpdate struct {
	step         int
	rate, factor float64
}

// prepareTables gives the state the holding for a model's divided tables, if it has any.
func (st *State) prepareTables() error {
	m, ok := st.Model.(Tabled)
	if !ok || len(m.DividedTables()) == 0 {
		return nil
	}
	t := &tables{st: st, model: m, list: m.DividedTables()}
	_, lazy := st.Optimizer.(Lazy)
	_, divisible := st.Optimizer.(Divisible)
	switch {
	case st.divided():
		return clash("Split or Stages", dividedTables)
	case st.ShardParameters:
		return clash("ShardParameters", dividedTables)
	case st.Average != 0:
		return clash("Average", dividedTables)
	case !lazy || !divisible:
		return BadInput(fmt.Errorf("the table %s is divided, which %T has no step for: take optimizer.SGD, Adam, AdamW, RMSProp or AdaGrad, or an Embedding that is not Divided", t.list[0].Name, st.Optimizer))
	}
	for _, table := range t.list {
		if table.Rows < 1 || table.Rows > mostTableRows || table.Width < 1 {
			return BadInput(fmt.Errorf("the table %s has %d rows of %d numbers: want 1 to %d rows", table.Name, table.Rows, table.Width, mostTableRows))
		}
	}
	st.tables = t
	return st.hold(t, dividedTables)
}

// lanes is how many a session needs. Look-ups have one of their own, because they go on during a pass.
func (st *State) lanes() int {
	if st.tables != nil {
		return lanes + 1
	}
	return lanes
}

// copies is on how many of so many ranks a row is.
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

func (t *tables) equip(x *stepper) error {
	x.tables = newTableStep(t, x)
	return nil
}

// apply is the step of the parameters that all ranks have.
func (t *tables) apply(x *stepper, rate, factor float64) error {
	return update(t.st.Optimizer, rate, factor, x.params, x.buckets.grads)
}

// update is the tables' side of the step that the state is about to count. Nil tables have none.
func (t *tables) update(rate, factor float64) error {
	if t == nil {
		return nil
	}
	t.last = tableUpdate{t.step + 1, rate, factor}
	return t.advance()
}

// skip is update for a step that is left out.
func (t *tables) skip() {
	if t != nil {
		t.step, t.summed = t.step+1, 0
	}
}

// advance takes the shares through the step whose gradients they hold. One that no rank has applied was skipped.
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

// keepBest copies the rows that were validated.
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

// parts is what all ranks have, and the share that this one owns.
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

// missing is nothing, because join goes back to a checkpoint by itself.
func (t *tables) missing() string { return "" }
