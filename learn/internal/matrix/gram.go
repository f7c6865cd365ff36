package matrix

import (
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/table"
)

// cachedNumbers is roughly the number of floats that fit in the L2 cache.
const cachedNumbers = 1 << 18

// Gram computes bᵀ·D·(b·w + bias), where D is the diagonal matrix of b's row weights and w is columns × k. It
// passes the result to the callback in pieces, as [Thread.Transposed] does.
//
// Sparse rows access w and the result randomly. If those do not fit in the cache, the block is first sorted by
// column, so that both are traversed once, sequentially.
func (t *Thread) Gram(b *table.Block, w []float32, k int, bias []float32, add func(at int, rows []float32)) {
	d, projected := len(w)/k, Grown(&t.Scores, b.Rows*k)
	wide := Sparse(b) && len(w) > cachedNumbers
	if wide {
		t.sort(b, d)
		t.sorted.times(w, k, bias, projected)
	} else {
		t.Times(b, w, k, bias, projected)
	}
	for i, weight := range b.Weight {
		vec.Scale(projected[i*k:][:k], projected[i*k:], weight)
	}
	if wide {
		t.sorted.transposed(d, projected, Grown(&t.Spare, k), add)
	} else {
		t.Transposed(b, d, projected, k, add)
	}
}

// byColumns is a sparse block in compressed sparse column form.
type byColumns struct {
	columns []int32 // non-empty columns, in ascending order
	starts  []int32 // offset in entries of each of those columns, followed by the end
	entries []entry
	places  []int32 // per-column cursor during the sort; all 0 between blocks
}

type entry struct {
	row   int32
	value float32
}

// sort converts the sparse block b to compressed sparse column form in t.sorted, using a counting sort.
func (t *Thread) sort(b *table.Block, columns int) {
	s, stored := &t.sorted, b.Index[b.Starts[0]:b.Starts[b.Rows]]
	places, entries := Grown(&s.places, columns), Grown(&s.entries, len(stored))
	for _, j := range stored {
		places[j]++
	}
	s.columns, s.starts = s.columns[:0], append(s.starts[:0], 0)
	t.used(b, columns, 1, func(from, to int) {
		for j := from; j < to; j++ {
			if count, start := places[j], s.starts[len(s.columns)]; count > 0 {
				places[j], s.columns, s.starts = start, append(s.columns, int32(j)), append(s.starts, start+count)
			}
		}
	})
	for i := range b.Rows {
		index, values := Row(b, columns, i)
		for at, j := range index {
			entries[places[j]] = entry{int32(i), values[at]}
			places[j]++
		}
	}
	for _, j := range s.columns {
		places[j] = 0
	}
}

func (s *byColumns) times(w []float32, k int, bias, out []float32) {
	for at := 0; at < len(out); at += k {
		copy(out[at:at+k], bias)
	}
	for c, j := range s.columns {
		for _, e := range s.entries[s.starts[c]:s.starts[c+1]] {
			vec.AddScaled(out[int(e.row)*k:][:k], w[int(j)*k:], e.value)
		}
	}
}

// transposed is like Thread.Transposed for a block that is sorted by column. It computes each row of bᵀ·r in the
// buffer sum and passes it to add.
func (s *byColumns) transposed(columns int, r, sum []float32, add func(at int, rows []float32)) {
	k := len(sum)
	for c, j := range s.columns {
		clear(sum)
		for _, e := range s.entries[s.starts[c]:s.starts[c+1]] {
			vec.AddScaled(sum, r[int(e.row)*k:], e.value)
		}
		add(int(j)*k, sum)
	}
	clear(sum)
	vec.SumRows(sum, r)
	add(columns*k, sum)
}
