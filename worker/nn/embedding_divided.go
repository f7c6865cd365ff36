package nn

import (
	"iter"
	"slices"
)

// maxTableRows limits the size of a row-sharded table. IDs are float32, which represents integers exactly up to
// 2²⁴.
const maxTableRows = 1 << 24

// initBlockSize is the approximate number of initial values of a row-sharded table that are in memory at one time.
const initBlockSize = 1 << 16

// A tableSharder is a Backend that supports row-sharded embedding tables. Divided returns the rows that ids select.
// Its argument initial yields the table's initial values in order, and reuses its buffer.
type tableSharder interface {
	Divided(name string, table Shape, initial iter.Seq[[]float32], ids Value) (any, error)
}

// divide declares a row-sharded embedding table and returns the rows that ids select. It returns ok = false if
// l.Divided is not set, or if the backend (an exporter, for example) needs an ordinary table.
func (l Embedding) divide(b *Builder, ids Value) (rows Value, ok bool) {
	to, ok := b.to.(tableSharder)
	if !l.Divided || !ok {
		return Value{}, false
	}
	name, table := b.name("weight"), Shape{l.Vocabulary, l.Width}
	b.claim(name)
	switch {
	case l.Vocabulary < 1 || l.Width < 1:
		b.Fail("parameter weight would have shape %v: every dimension must be at least 1", table)
	case l.Vocabulary > maxTableRows:
		b.Fail("a Divided table can have at most %d rows because IDs are float32, and this one has %d: "+
			"split it into several tables", maxTableRows, l.Vocabulary)
	case b.Frozen("weight"):
		b.Fail("a Divided table can't be frozen: unset Divided, or train the table")
	}
	initial := l.Init.or(Normal(1)).runs(b.seed, name, table)
	if b.base.has(name, table) {
		weights := b.base.Weights
		initial = func(yield func([]float32) bool) {
			whole := make([]float32, table.Size())
			weights.Read(name, whole)
			yield(whole)
		}
	}
	of, err := to.Divided(name, table, initial, ids)
	return b.value(append(slices.Clone(ids.Shape), l.Width), of, err), true
}

// runs yields the initial values of a whole embedding table, in order. If the initializer allows it, runs yields a
// block of rows at a time to save memory.
func (initial Init) runs(seed uint64, name string, table Shape) iter.Seq[[]float32] {
	return func(yield func([]float32) bool) {
		run := make([]float32, max(initBlockSize/table[1], 1)*table[1])
		if table.Size() <= 2*len(run) || !initial.streamable(table, len(run)) {
			run = make([]float32, table.Size())
		}
		random := Random(seed, name)
		for left := table.Size(); left > 0; left -= len(run) {
			run = run[:min(left, len(run))]
			clear(run)
			initial(random, table, run)
			if !yield(run) {
				return
			}
		}
	}
}

// streamable reports whether the initializer can fill a table block by block: two calls for n values each must give
// the same result as one call for 2n values. An Init whose values depend on their indices fails this test or
// panics.
func (initial Init) streamable(table Shape, n int) (ok bool) {
	defer func() { _ = recover() }() // the Init is then called with the whole table, and may panic again
	once, twice := make([]float32, 2*n), make([]float32, 2*n)
	initial(Random(0, ""), table, once)
	random := Random(0, "")
	initial(random, table, twice[:n:n])
	initial(random, table, twice[n:])
	return slices.Equal(once, twice)
}
