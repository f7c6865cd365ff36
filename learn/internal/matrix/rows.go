// Package matrix treats a numeric table as a tall dense or sparse matrix whose rows are distributed across ranks.
//
// Products are computed per block in float32, and the per-block results are summed exactly. Block boundaries do not
// depend on the number of ranks or threads, so totals are bit-identical.
package matrix

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/exact"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// Refuse formats an error like fmt.Errorf and marks it as bad input (see worker.BadInput). All ranks must return
// the same error.
func Refuse(format string, args ...any) error {
	return worker.BadInput(fmt.Errorf(format, args...))
}

// Check returns an error unless t is a non-empty numeric table without missing values. learner names the algorithm
// in the message.
func Check(t *table.Table, learner string) error {
	if t.Rows() == 0 || len(t.Columns()) == 0 {
		return Refuse("the table has %d rows and %d columns to learn from: %s needs at least one of each", t.Rows(), len(t.Columns()), learner)
	}
	for _, c := range t.Columns() {
		switch {
		case c.Categories != nil:
			return Refuse("column %q has categories, and %s takes only numbers: "+
				"add --encode onehot (in Go, encode.Fit), or leave the column out with --ignore", c.Name, learner)
		case c.Missing > 0:
			return Refuse("column %q has %d missing values, and %s takes only numbers: "+
				"add --impute (in Go, encode.Fit), or leave the column out with --ignore", c.Name, c.Missing, learner)
		}
	}
	return nil
}

// Names returns the column names of t.
func Names(t *table.Table) []string {
	names := make([]string, len(t.Columns()))
	for j, c := range t.Columns() {
		names[j] = c.Name
	}
	return names
}

// Alike returns an error unless t has exactly the named columns, in order. The parameter what names t in the error
// message.
func Alike(t *table.Table, names []string, what string) error {
	if len(t.Columns()) != len(names) {
		return Refuse("%s has %d columns, want the %d of training: open it with table.Options.Like, and preprocess it the same way",
			what, len(t.Columns()), len(names))
	}
	for j, c := range t.Columns() {
		if c.Name != names[j] {
			return Refuse("%s has column %q where training had %q: open it with table.Options.Like, and preprocess it the same way", what, c.Name, names[j])
		}
	}
	return nil
}

// Rows holds the blocks of a table that are assigned to this rank.
type Rows struct {
	Session *worker.Session
	Table   *table.Table
	Blocks  []table.Block
	Columns int
}

// Share returns the rows of t that are assigned to this rank. It is collective.
func Share(s *worker.Session, t *table.Table) (*Rows, error) {
	blocks, err := t.Share(s)
	return &Rows{Session: s, Table: t, Blocks: blocks, Columns: len(t.Columns())}, err
}

// Weight returns the weight of a row of b.
func Weight(b *table.Block, row int) float64 {
	if b.Weight == nil {
		return 1
	}
	return float64(b.Weight[row])
}

// First returns the number of the first row, over all ranks, for which the predicate is true, or 0 if there is
// none. The number is 1-based, and refers to the original table, before any Table.Split. It is collective.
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

// threadNumbers limits the total number of running sums that a rank's threads hold. Rows.Threads stays within it by
// using fewer threads, but always uses at least one.
const threadNumbers = 1 << 23

// Threads returns scratch state for each goroutine that should process this rank's blocks. The argument is the
// number of sums that each goroutine will accumulate. If it is large, fewer goroutines are used, to bound memory
// use.
func (r *Rows) Threads(totals int) []*Thread {
	threads := make([]*Thread, max(1, min(parallel.Threads(), len(r.Blocks), threadNumbers/max(totals, 1))))
	for i := range threads {
		threads[i] = &Thread{Number: i}
	}
	return threads
}

// Err returns an error once the current generation (a period with a fixed set of ranks) has ended, for example
// because a rank was lost. It is not collective: it calls AllSum without vectors, which sends nothing.
func (r *Rows) Err() error { return r.Session.AllSum() }

// Each calls f once for each of this rank's blocks, in parallel on the given threads. It stops early with an error
// if the ranks must regroup, for example because one was lost (see [Rows.Err]).
func (r *Rows) Each(threads []*Thread, f func(t *Thread, block int)) error {
	return ranks.Each(r.Session, len(r.Blocks), len(threads), func(block, thread int) { f(threads[thread], block) })
}

// A Pass is a pass over the table, in which each block of rows contributes one vector. It sums these vectors
// exactly, over all ranks. It can be run repeatedly, and reuses its memory.
type Pass struct {
	rows    *Rows
	threads []*Thread
	totals  []float64
}

// Pass returns a Pass for vectors of n elements.
func (r *Rows) Pass(n int) *Pass {
	p := &Pass{rows: r, threads: r.Threads(n), totals: make([]float64, n)}
	for _, t := range p.threads {
		t.Sum = exact.New(n)
	}
	return p
}

// Run calls f for each of this rank's blocks of rows. f must add the block's contribution to the Sum field of the
// Thread that it is given. Run returns the totals over all ranks, which are valid until the next call. It is
// collective.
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
