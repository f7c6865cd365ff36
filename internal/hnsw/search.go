package hnsw

import (
	"fmt"
	"math"
	"slices"
)

// Neighbour is a row that a search has found.
type Neighbour struct {
	Row      int // from 0
	Distance float32
}

// candidate is a gap, a row, and one bit that says whether the row's links were followed. Candidates
// compare as their gaps do, and then as their rows, so that no order is left to chance.
type candidate uint64

const followed candidate = 1

func newCandidate(gap float32, row int32) candidate {
	bits := math.Float32bits(gap)
	bits ^= uint32(int32(bits)>>31) | 1<<31
	return candidate(bits)<<32 | candidate(row)<<1
}

func (c candidate) row() int32 { return int32(uint32(c) >> 1) }

func (c candidate) gap() float32 {
	bits := uint32(c >> 32)
	return math.Float32frombits(bits ^ (uint32(int32(^bits)>>31) | 1<<31))
}

// Searcher has the memory that searches need. One goroutine uses it.
type Searcher struct {
	graph *Graph
	seen  []uint16 // for each row, the last walk that came by
	walks uint16
	best  []candidate // in order
	spare []candidate
	rows  []int32
	gaps  []float32
	query []float32
	found []Neighbour
}

// Searcher makes a searcher. The graph has to be finished before Search is called.
func (g *Graph) Searcher() *Searcher {
	return &Searcher{graph: g, seen: make([]uint16, len(g.place)), query: make([]float32, g.vectors.Width)}
}

// Search finds k rows near a query, the nearest first, or all rows if there are fewer. It keeps effort
// candidates, at least k, while it walks. The result is valid until the next call.
func (s *Searcher) Search(query []float32, k, effort int) ([]Neighbour, error) {
	g := s.graph
	if len(query) != len(s.query) {
		return nil, fmt.Errorf("it has %d numbers, want %d", len(query), len(s.query))
	}
	copy(s.query, query)
	if err := g.vectors.Metric.Prepare(s.query); err != nil {
		return nil, err
	}
	s.find(s.query, max(effort, k, 1), nobody)
	s.found = s.found[:0]
	for _, c := range s.best {
		for row := c.row(); len(s.found) < k; {
			s.found = append(s.found, Neighbour{int(row), g.vectors.Metric.distance(c.gap())})
			if row = g.next[row]; row == 0 {
				break
			}
		}
	}
	return s.found, nil
}

// nobody is the row that is left out of a walk that leaves out none.
const nobody = -1

// find leaves effort nodes near x in best, or all. It passes over one row, which is not the entry.
func (s *Searcher) find(x []float32, effort int, without int32) {
	s.descend(x, 0, without)
	s.walk(x, 0, effort, without)
	if len(s.best) < min(effort, s.graph.Nodes()) { // pruning has cut nodes off
		s.sweep(x, effort)
	}
}

// descend goes greedily from the entry through the layers above a level.
func (s *Searcher) descend(x []float32, level int, without int32) {
	s.best, s.rows = s.best[:0], append(s.rows[:0], s.graph.entry)
	s.consider(x, s.rows, 1)
	for l := len(s.graph.layers) - 1; l > level; l-- {
		s.walk(x, l, 1, without)
	}
}

// walk follows the links of the best candidates in a layer until it has followed those of all.
// It is algorithm 2 of the paper, with one sorted array in place of two heaps.
func (s *Searcher) walk(x []float32, level, effort int, without int32) {
	s.walks++
	if s.walks == 0 {
		clear(s.seen)
		s.walks++
	}
	seen, walk := s.seen, s.walks
	if without != nobody {
		seen[without] = walk
	}
	for i, c := range s.best {
		s.best[i], seen[c.row()] = c&^followed, walk
	}
	s.rows = slices.Grow(s.rows[:0], s.graph.layers[level].room)
	for at := 0; at < len(s.best); {
		c := s.best[at]
		if c&followed != 0 {
			at++
			continue
		}
		s.best[at] |= followed
		links := linked(s.graph.list(level, c.row()))
		fresh, n := s.rows[:len(links)], 0
		for _, row := range links {
			fresh[n] = row
			if seen[row] != walk {
				n++
			}
			seen[row] = walk
		}
		at = min(at+1, s.consider(x, fresh[:n], effort))
	}
}

// sweep considers all nodes that the last walk has not seen.
func (s *Searcher) sweep(x []float32, effort int) {
	s.rows = s.rows[:0]
	for row, place := range s.graph.place {
		if s.seen[row] != s.walks && int(place) < s.graph.Nodes() {
			s.rows = append(s.rows, int32(row))
		}
	}
	s.consider(x, s.rows, effort)
}

// consider keeps the effort best of the candidates and some further rows. It returns the first
// position that has changed, or effort.
func (s *Searcher) consider(x []float32, rows []int32, effort int) (changed int) {
	changed, best := effort, s.best
	for i, gap := range s.measure(x, rows) {
		c := newCandidate(gap, rows[i])
		if len(best) < effort {
			best = append(best, c)
		} else if c > best[effort-1] {
			continue
		}
		at, _ := slices.BinarySearch(best[:len(best)-1], c)
		copy(best[at+1:], best[at:])
		best[at], changed = c, min(changed, at)
	}
	s.best = best
	return changed
}

// measure is the gaps between x and some rows, until the next call.
func (s *Searcher) measure(x []float32, rows []int32) []float32 {
	s.gaps = slices.Grow(s.gaps[:0], len(rows))[:len(rows)]
	s.graph.vectors.gaps(s.gaps, x, rows)
	return s.gaps
}

// choose fills an empty list with candidates, which are in order and which it overwrites. It passes over
// those that are nearer to a chosen one than to the list's owner, so that links lead in all directions.
// This is algorithm 4 of the paper.
func (s *Searcher) choose(list []int32, candidates []candidate) {
	for len(candidates) > 0 {
		row := candidates[0].row()
		list[0]++
		list[list[0]] = row
		if int(list[0]) == len(list)-1 {
			return
		}
		rest := candidates[1:]
		s.rows, candidates = s.rows[:0], candidates[:0]
		for _, c := range rest {
			s.rows = append(s.rows, c.row())
		}
		for i, gap := range s.measure(s.graph.vectors.Row(int(row)), s.rows) {
			if gap >= rest[i].gap() {
				candidates = append(candidates, rest[i])
			}
		}
	}
}
