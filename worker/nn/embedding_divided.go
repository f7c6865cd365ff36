package nn

import (
	"iter"
	"slices"
)

// mostTableRows is as far as float32, the type of inputs, counts by ones.
const mostTableRows = 1 << 24

// runNumbers is about how many initial values of a divided table are in memory at once.
const runNumbers = 1 << 16

// divider is a Backend that leaves a table to the ranks. Divided returns the rows that ids look up.
// Initial yields the table's values in order, in memory that it uses again.
type divider interface {
	Divided(name string, table Shape, initial iter.Seq[[]float32], ids Value) (any, error)
}

// divide describes a Divided table. To other backends, such as an export, it is a whole one: ok is false.
func (l Embedding) divide(b *Builder, ids Value) (rows Value, ok bool) {
	to, ok := b.to.(divider)
	if !l.Divided || !ok {
		return Value{}, false
	}
	name, table := b.name("weight"), Shape{l.Vocabulary, l.Width}
	b.claim(name)
	switch {
	case l.Vocabulary < 1 || l.Width < 1:
		b.Fail("parameter weight would have shape %v: every dimension must be at least 1", table)
	case l.Vocabulary > mostTableRows:
		b.Fail("a Divided table has at most %d rows, as far as float32 inputs count, and this one has %d: make several tables of it", mostTableRows, l.Vocabulary)
	case b.Frozen("weight"):
		b.Fail("a Divided table can't be frozen: leave Divided out, or train the table")
	}
	initial := l.Init.or(Normal(1)).runs(b.seed, name, table)
	if b.start.has(name, table) {
		weights := b.start.Weights
		initial = func(yield func([]float32) bool) {
			whole := make([]float32, table.Size())
			weights.Read(name, whole)
			yield(whole)
		}
	}
	of, err := to.Divided(name, table, initial, ids)
	return b.value(append(slices.Clone(ids.Shape), l.Width), of, err), true
}

// runs yields the values that initial gives a whole table, a run of rows at a time where it allows that.
func (initial Init) runs(seed uint64, name string, table Shape) iter.Seq[[]float32] {
	return func(yield func([]float32) bool) {
		run := make([]float32, max(runNumbers/table[1], 1)*table[1])
		if table.Size() <= 2*len(run) || !initial.continues(table, len(run)) {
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

// continues reports whether two calls for n numbers each give what one call gives for both. An Init that
// goes by the numbers' places fails that, or panics.
func (initial Init) continues(table Shape, n int) (ok bool) {
	defer func() { _ = recover() }() // it gets the whole table then, and may panic again
	once, twice := make([]float32, 2*n), make([]float32, 2*n)
	initial(Random(0, ""), table, once)
	random := Random(0, "")
	initial(random, table, twice[:n:n])
	initial(random, table, twice[n:])
	return slices.Equal(once, twice)
}
