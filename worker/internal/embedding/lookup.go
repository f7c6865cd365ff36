package embedding

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
)

// The times at which the owner of an embedding row can send it to the ranks that look it up.
const (
	rowEarly byte = iota // during the previous step, which does not change it
	rowLate              // when the step begins
)

// A lookup fetches the embedding rows that the ranks need for one step or one evaluation batch, from the ranks
// that own them. Each exchange covers all row-sharded tables, and a rank requests each distinct row once.
type lookup struct {
	*Tables
	asked  []askedRows    // by table
	served [][]servedRows // by local slot, then by table
	ids    allToAllBuffer[int32]
	counts allToAllBuffer[int32]
	whens  allToAllBuffer[byte]
	rows   allToAllBuffer[float32]
}

// askedRows holds the rows of one embedding table that this rank requests, with their values and gradients.
type askedRows struct {
	set           rowSet
	places        []int32   // position in set of each index in each micro-batch
	of            [][]int32 // positions in set, grouped by slot
	when          []byte    // by position in set, as are values and grads
	values, grads []float32
}

// servedRows records which rows each rank requests from one shard of an embedding table that this rank holds.
// Indices are relative to the shard's first row.
type servedRows struct {
	set  rowSet
	to   [][]int32 // by rank: positions in set
	when []byte    // by position in set
}

// newLookup returns an empty lookup. holders is the number of ranks that receive the requests and gradients for
// each embedding row: 1 for its owner only, or 2 to include its backup.
func (t *Tables) newLookup(holders int) *lookup {
	l := &lookup{Tables: t, asked: make([]askedRows, len(t.tables)), served: make([][]servedRows, holders)}
	for k := range l.asked {
		l.asked[k].of = make([][]int32, len(t.Slots))
		for c := range l.served {
			l.served[c] = append(l.served[c], servedRows{to: make([][]int32, len(t.Slots))})
		}
	}
	return l
}

// forget clears the set of embedding rows that this rank requests.
func (l *lookup) forget() {
	for k := range l.asked {
		l.asked[k].set.reset(0)
		l.asked[k].places = l.asked[k].places[:0]
	}
}

// note records the rows that the model's inputs look up for one of a step's micro-batches.
func (l *lookup) note(micro, microBatches int) error {
	numbers, err := l.Model.Numbers()
	if err != nil {
		return err
	}
	for k, table := range l.tables {
		a := &l.asked[k]
		if micro == 0 {
			a.set.reset(microBatches * len(numbers[k]))
			a.places = a.places[:0]
		}
		for _, v := range numbers[k] {
			if !(v >= 0 && v < float32(table.Rows)) || v != float32(int32(v)) {
				return badinput.Mark(fmt.Errorf("table %s has no row %v, only rows 0 to %d: fix the data, or enlarge the table", table.Name, v, table.Rows-1))
			}
			a.places = append(a.places, a.set.add(int32(v)))
		}
	}
	return nil
}

// ask sends this rank's requests for embedding rows to the ranks that hold the rows. It marks all rows as rowLate
// (not prefetched), which advise may change. It is collective.
func (l *lookup) ask() error {
	for k, table := range l.tables {
		a := &l.asked[k]
		for slot := range a.of {
			a.of[slot] = a.of[slot][:0]
		}
		for place, row := range a.set.list {
			slot := slotOf(int(row), table.Rows, len(a.of))
			a.of[slot] = append(a.of[slot], int32(place))
		}
		a.when, a.values = allLate(a.when, len(a.set.list)), resized(a.values, len(a.set.list)*table.Width)
	}
	counts, err := l.count()
	if err != nil {
		return err
	}
	each := len(l.served) * len(l.tables)
	l.ids.begin()
	for peer, slots := range l.Slots {
		for _, slot := range slots[:len(l.served)] {
			for k := range l.asked {
				for _, place := range l.asked[k].of[slot] {
					l.ids.out = append(l.ids.out, l.asked[k].set.list[place])
				}
			}
		}
		l.ids.seal(sumEvery(counts[peer*each:][:each], 1))
	}
	ids, err := l.ids.swap(l.Lane)
	if err == nil {
		l.record(counts, ids)
	}
	return err
}

// count exchanges the sizes of the row requests. It returns how many rows each rank requests from each table in
// each of this rank's shards. It is collective.
func (l *lookup) count() ([]int32, error) {
	l.counts.begin()
	for _, slots := range l.Slots {
		for _, slot := range slots[:len(l.served)] {
			for k := range l.asked {
				l.counts.out = append(l.counts.out, int32(len(l.asked[k].of[slot])))
			}
		}
		l.counts.seal(len(l.served) * len(l.tables))
	}
	return l.counts.swap(l.Lane)
}

// record notes which embedding rows each rank requests from this rank. ids holds the row indices, and counts their
// number per rank, shard and table.
func (l *lookup) record(counts, ids []int32) {
	each := len(l.served) * len(l.tables)
	for i := range each {
		l.served[i/len(l.tables)][i%len(l.tables)].set.reset(sumEvery(counts[i:], each))
	}
	for i, n := range counts {
		peer, c, k := i/each, i%each/len(l.tables), i%len(l.tables)
		s, first := &l.served[c][k], int32(l.keys[c][k].From)
		s.to[peer] = s.to[peer][:0]
		for _, row := range ids[:n] {
			s.to[peer] = append(s.to[peer], s.set.add(row-first))
		}
		ids = ids[n:]
	}
	for k := range l.tables {
		s := &l.served[0][k]
		s.when = allLate(s.when, len(s.set.list))
	}
}

// advise decides which of the requested embedding rows can be prefetched, and informs the requesting ranks. A row
// qualifies, and is marked rowEarly, if the previous step does not use it. The argument before is that step's
// lookup. It is collective.
func (l *lookup) advise(before *lookup) error {
	for k := range l.tables {
		s := &l.served[0][k]
		for place, row := range s.set.list {
			if !before.served[0][k].set.has(row) {
				s.when[place] = rowEarly
			}
		}
	}
	l.whens.begin()
	for peer, slots := range l.Slots {
		coming := 0
		for k := range l.tables {
			for _, place := range l.served[0][k].to[peer] {
				l.whens.out = append(l.whens.out, l.served[0][k].when[place])
			}
			coming += len(l.asked[k].of[slots[0]])
		}
		l.whens.seal(coming)
	}
	in, err := l.whens.swap(l.Lane)
	for _, slots := range l.Slots {
		for k := range l.asked {
			for _, place := range l.asked[k].of[slots[0]] {
				l.asked[k].when[place], in = in[0], in[1:]
			}
		}
	}
	return err
}

// fetch transfers requested embedding rows from their owners. The argument when selects the rows: rowEarly for
// those that can be prefetched, and rowLate for the others. The rows are taken from the given version of
// the weights. It is collective.
func (l *lookup) fetch(when byte, v shardstore.Version) error {
	l.rows.begin()
	for peer, slots := range l.Slots {
		coming := 0
		for k, table := range l.tables {
			s := &l.served[0][k]
			var values []float32
			if shard := l.shards[0][k]; shard != nil {
				values = kernels.As[float32](shard.Weights[0].Versions[v])
			}
			for _, place := range s.to[peer] {
				if s.when[place] == when {
					l.rows.out = append(l.rows.out, rowAt(values, s.set.list[place], table.Width)...)
				}
			}
			for _, place := range l.asked[k].of[slots[0]] {
				if l.asked[k].when[place] == when {
					coming += table.Width
				}
			}
		}
		l.rows.seal(coming)
	}
	in, err := l.rows.swap(l.Lane)
	for _, slots := range l.Slots {
		for k, table := range l.tables {
			a := &l.asked[k]
			for _, place := range a.of[slots[0]] {
				if a.when[place] == when {
					in = in[copy(rowAt(a.values, place, table.Width), in):]
				}
			}
		}
	}
	return err
}

// supply writes the fetched embedding rows for a micro-batch into the model. The backward pass calls
// ready with their gradients.
func (l *lookup) supply(micro int, ready func(table int, grad []float32)) {
	for k, to := range l.Model.Supply(ready) {
		a, width := &l.asked[k], l.tables[k].Width
		n := len(to) / width
		for i, place := range a.places[micro*n:][:n] {
			copy(to[i*width:], rowAt(a.values, place, width))
		}
	}
}

// add accumulates the gradients of one table's embedding rows for a micro-batch, in the order in which
// supply provided the rows.
func (l *lookup) add(micro, table int, grad []float32) {
	a, width := &l.asked[table], l.tables[table].Width
	n := len(grad) / width
	for i, place := range a.places[micro*n:][:n] {
		sum := rowAt(a.grads, place, width)
		vec.Add(sum, sum, grad[i*width:][:width])
	}
}

// slotOf returns the index of the shard (slot) that contains row, when cut.Share divides a table with the given
// number of rows into the given number of shards.
func slotOf(row, rows, slots int) int {
	each, longer := rows/slots, rows%slots
	if row < longer*(each+1) {
		return row / (each + 1)
	}
	return (row - longer) / each
}

func rowAt(matrix []float32, row int32, width int) []float32 { return matrix[int(row)*width:][:width] }

func allLate(when []byte, n int) []byte {
	when = resized(when, n)
	for i := range when {
		when[i] = rowLate
	}
	return when
}

// sumEvery sums every stride-th element of x, starting with the first.
func sumEvery(x []int32, stride int) (sum int) {
	for i := 0; i < len(x); i += stride {
		sum += int(x[i])
	}
	return sum
}
