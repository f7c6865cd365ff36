package table

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/worker"
)

// Map returns a table with new features, described by columns, which f computes one block at a time. f is called
// lazily, when a rank requests its blocks (see [Table.Share]), and never concurrently. Targets, weights and groups
// are preserved. name is a cache key and must uniquely identify f.
//
// For a dense result, out.Dense is zeroed before f is called. For a sparse result, out.Starts, out.Index and
// out.Values are empty, and f appends to them or replaces them.
func (t *Table) Map(s *worker.Session, name string, columns []Column, sparse bool, f func(in Block, out *Block)) (*Table, error) {
	if err := s.Err(); err != nil {
		return nil, err
	}
	m := *t
	m.id, m.columns, m.sparse = digest(t.id, "map", name, len(columns), sparse), columns, sparse
	var alone sync.Mutex
	m.derive(t, func(in Block, _ int) (Block, error) {
		out := Block{First: in.First, Rows: in.Rows, Target: in.Target, Weight: in.Weight, Group: in.Group}
		if !sparse {
			out.Dense = make([]float32, in.Rows*len(columns))
		}
		alone.Lock()
		defer alone.Unlock()
		f(in, &out)
		if sparse && (len(out.Starts) != in.Rows+1 || out.Starts[0] != 0 || int(out.Starts[in.Rows]) != len(out.Index) || len(out.Index) != len(out.Values)) ||
			!sparse && len(out.Dense) != in.Rows*len(columns) {
			return out, fmt.Errorf("table: %s did not produce %d rows of %d columns", name, in.Rows, len(columns))
		}
		return out, nil
	})
	return &m, nil
}

// Split holds out about the given fraction of the rows, or of the groups if there are any. Rows are chosen by a
// hash of their number and seed. Each result renumbers its rows from 0 and may be empty. Both keep the column
// descriptions of t.
func (t *Table) Split(fraction float64, seed uint64) (train, held *Table) {
	seed = mix(seed)
	side := func(held bool) *Table {
		return t.subset(digest(t.id, "split", fraction, seed, held), func(first int) bool {
			return float64(mix(seed+uint64(first))>>11) < fraction*(1<<53) == held
		})
	}
	return side(false), side(true)
}

// subset returns a table of the rows for which chosen, given the row number, returns true. A ranking group is kept
// or dropped as a whole, based on its first row.
func (t *Table) subset(id string, chosen func(first int) bool) *Table {
	m := *t
	m.id, m.groups, m.firsts = id, nil, make([]int, len(t.firsts))
	t.eachGroup(func(k, first, rows int) {
		if chosen(first) {
			m.firsts[k+1] += rows
			if t.groups != nil {
				m.groups = append(m.groups, int32(rows))
			}
		}
	})
	for k := range len(t.firsts) - 1 {
		m.firsts[k+1] += m.firsts[k]
	}
	m.origin = func(row int) (was int) {
		t.eachGroup(func(_, first, rows int) {
			if row >= 0 && chosen(first) {
				was, row = first+row, row-rows
			}
		})
		return t.Origin(was)
	}
	m.derive(t, func(in Block, k int) (Block, error) {
		out := Block{First: m.firsts[k], Rows: m.firsts[k+1] - m.firsts[k]}
		width := len(t.columns)
		if t.sparse {
			out.Starts = []int32{0}
		} else {
			out.Dense = make([]float32, 0, out.Rows*width)
		}
		take := false
		for i := range in.Rows {
			if in.Group == nil || i == 0 || in.Group[i] != in.Group[i-1] {
				take = chosen(in.First + i)
			}
			if take {
				out.appendRow(&in, i, width)
			}
		}
		return out, nil
	})
	return &m
}

// eachGroup calls f with the block index, first row and row count of each ranking group. In a table without groups,
// each row counts as a group.
func (t *Table) eachGroup(f func(block, first, rows int)) {
	groups := t.groups
	for k := range len(t.firsts) - 1 {
		for first, rows := t.firsts[k], 1; first < t.firsts[k+1]; first += rows {
			if t.groups != nil {
				rows, groups = int(groups[0]), groups[1:]
			}
			f(k, first, rows)
		}
	}
}

// Origin returns the zero-based number that a row had before any Split. It takes time linear in the number of rows
// and is meant for error messages.
func (t *Table) Origin(row int) int {
	if t.origin == nil {
		return row
	}
	return t.origin(row)
}

// appendRow appends row i of from to b's slices.
func (b *Block) appendRow(from *Block, i, columns int) {
	if from.Starts == nil {
		b.Dense = append(b.Dense, from.Dense[i*columns:][:columns]...)
	} else {
		b.Index = append(b.Index, from.Index[from.Starts[i]:from.Starts[i+1]]...)
		b.Values = append(b.Values, from.Values[from.Starts[i]:from.Starts[i+1]]...)
		b.Starts = append(b.Starts, int32(len(b.Index)))
	}
	b.Target = append(b.Target, within(from.Target, i, i+1)...)
	b.Weight = append(b.Weight, within(from.Weight, i, i+1)...)
	b.Group = append(b.Group, within(from.Group, i, i+1)...)
}

// derive makes t a derived table, whose block k is computed on first use by applying f to block k of the source
// table.
func (t *Table) derive(from *Table, f func(in Block, k int) (Block, error)) {
	arrays := from.made(t.id, blockArrays, func(in Block, k int) ([][]byte, error) {
		out, err := f(in, k)
		return out.arrays(), err
	})
	t.load = func(part int) ([]Block, error) {
		all, err := arrays(part)
		if err != nil {
			return nil, err
		}
		return t.view(part, all), nil
	}
}

// made returns a function that computes derived data for one part of t, a run of blocks that is cached as a unit.
// That function applies f to every block of the part and concatenates the resulting arrays. The parameter each is
// the number of arrays that f returns per block. Results are computed once per host and cached under id. For an
// in-memory table, they are computed once and kept in memory.
func (t *Table) made(id string, each int, f func(in Block, k int) ([][]byte, error)) func(part int) ([][]byte, error) {
	fill := func(part int, add func(arrays [][]byte)) error {
		blocks, err := t.load(part)
		for i := 0; i < len(blocks) && err == nil; i++ {
			arrays := make([][]byte, each)
			if blocks[i].Rows > 0 {
				arrays, err = f(blocks[i], t.parts[part]+i)
			}
			add(arrays)
		}
		return err
	}
	if t.cache != nil {
		return func(part int) ([][]byte, error) {
			return t.cache.get(id, part, func(d *tempPart) error { return fill(part, d.add) })
		}
	}
	once := make([]func() ([][]byte, error), len(t.parts)-1)
	for part := range once {
		once[part] = sync.OnceValues(func() (all [][]byte, err error) {
			err = fill(part, func(arrays [][]byte) { all = append(all, arrays...) })
			return all, err
		})
	}
	return func(part int) ([][]byte, error) { return once[part]() }
}

// mix hashes x with the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
