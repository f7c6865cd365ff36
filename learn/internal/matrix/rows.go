// Package matrix treats a table of numbers as a tall matrix, dense or sparse, whose rows are spread over ranks.
//
// Products are computed block by block in float32, and the blocks' results are added up exactly. Blocks don't
// depend on ranks or threads, so neither do the bits of a total.
package matrix

import (
	"fmt"
	"math"
	"runtime"

	"github.com/gorun-ml/gorun/internal/exact"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Refuse is an error about the input, which all ranks must return alike.
func Refuse(format string, args ...any) error {
	return worker.BadInput(fmt.Errorf(format, args...))
}

// Check refuses a table that is no matrix of numbers. The learner is the subject of its messages.
func Check(t *table.Table, learner string) error {
	if t.Rows() == 0 || len(t.Columns()) == 0 {
		return Refuse("the table has %d rows and %d columns to learn from: %s needs at least one of each", t.Rows(), len(t.Columns()), learner)
	}
	for _, c := range t.Columns() {
		switch {
		case c.Categories != nil:
			return Refuse("column %q has categories, and %s takes only numbers: add --encode onehot (in Go, encode.Fit), or leave the column out with --ignore", c.Name, learner)
		case c.Missing > 0:
			return Refuse("column %q misses %d values, and %s takes only numbers: add --impute (in Go, encode.Fit), or leave the column out with --ignore", c.Name, c.Missing, learner)
		}
	}
	return nil
}

// Names are those of a table's columns.
func Names(t *table.Table) []string {
	names := make([]string, len(t.Columns()))
	for j, c := range t.Columns() {
		names[j] = c.Name
	}
	return names
}

// Alike refuses a table whose columns are not the named ones, in their order.
func Alike(t *table.Table, names []string, what string) error {
	if len(t.Columns()) != len(names) {
		return Refuse("%s has %d columns, want the %d of training: open it with table.Options.Like, and prepare it alike", what, len(t.Columns()), len(names))
	}
	for j, c := range t.Columns() {
		if c.Name != names[j] {
			return Refuse("%s has column %q where training had %q: open it with table.Options.Like, and prepare it alike", what, c.Name, names[j])
		}
	}
	return nil
}

// Rows is a rank's share of a table.
type Rows struct {
	Session *worker.Session
	Table   *table.Table
	Blocks  []table.Block
	Columns int
}

// Share returns this rank's rows. It is collective.
func Share(s *worker.Session, t *table.Table) (*Rows, error) {
	blocks, err := t.Share(s)
	return &Rows{Session: s, Table: t, Blocks: blocks, Columns: len(t.Columns())}, err
}

// Weight is that of a block's row.
func Weight(b *table.Block, row int) float64 {
	if b.Weight == nil {
		return 1
	}
	return float64(b.Weight[row])
}

// First returns the first row that fits, by its number from 1 before any split, or 0 if none does. It is collective.
func (r *Rows) First(fits func(b *table.Block, row int) bool) (int, error) {
	first := []int64{math.MaxInt64}
	for at := range r.Blocks {
		b := &r.Blocks[at]
		for i := 0; i < b.Rows && int64(b.First+i) < first[0]; i++ {
			if fits(b, i) {
				first[0] = int64(b.First + i)
			}
		}
	}
	r.Session.Waiting(true)
	defer r.Session.Waiting(false)
	if err := r.Session.Comm().AllReduce(kernels.Of(first), kernels.Min); err != nil || first[0] == math.MaxInt64 {
		return 0, err
	}
	return r.Table.Origin(int(first[0])) + 1, nil
}

// threadNumbers bounds the totals that all threads of a pass hold together, unless one thread needs more.
const threadNumbers = 1 << 23

// Threads returns as many threads as are worth having, where each holds so many totals.
func (r *Rows) Threads(totals int) []*Thread {
	threads := make([]*Thread, max(1, min(runtime.GOMAXPROCS(0), len(r.Blocks), threadNumbers/max(totals, 1))))
	for i := range threads {
		threads[i] = &Thread{Number: i}
	}
	return threads
}

// Err is an error once the generation has ended. It is not collective, because a sum of no vectors sends nothing.
func (r *Rows) Err() error { return r.Session.AllSum() }

// Each calls f once for each of the rank's blocks, on any of the threads. It gives up when the generation ends.
func (r *Rows) Each(threads []*Thread, f func(t *Thread, block int)) error {
	return ranks.Each(r.Session, len(r.Blocks), len(threads), func(block, thread int) { f(threads[thread], block) })
}

// A Pass adds up vectors over all blocks of all ranks. It keeps its memory from one run to the next.
type Pass struct {
	rows    *Rows
	threads []*Thread
	totals  []float64
}

// Pass prepares for vectors of n numbers.
func (r *Rows) Pass(n int) *Pass {
	p := &Pass{rows: r, threads: r.Threads(n), totals: make([]float64, n)}
	for _, t := range p.threads {
		t.Sum = exact.New(n)
	}
	return p
}

// Run returns the totals of what f adds to its thread's Sum, which are valid until the next run. It is collective.
func (p *Pass) Run(f func(t *Thread, block int)) ([]float64, error) {
	for _, t := range p.threads {
		t.Sum.Reset()
	}
	if err := p.rows.Each(p.threads, f); err != nil {
		return nil, err
	}
	sum := p.threads[0].Sum
	for _, t := range p.threads[1:] {
		sum.Merge(t.Sum)
	}
	return p.totals, sum.Total(p.rows.Session, p.totals)
}
