package hnsw

import (
	"fmt"
	"math"
	"slices"
)

// A Neighbour is one search result.
type Neighbour struct {
	Row      int // zero-based row number
	Distance float32
}

// candidate is an entry in a search's candidate list. It packs a distance proxy (see Vectors.gaps), a row, and a
// bit that is set once the row's links were followed. Candidates sort by distance and then by row, so the order is
// deterministic.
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

// A Searcher holds the scratch memory for searches. It is not safe for concurrent use.
type Searcher struct {
	graph *Graph
	seen  []uint16 // per row, the last walk that visited it
	walks uint16
	best  []candidate // the candidate list, nearest first
	spare []candidate
	rows  []int32
	gaps  []float32
	query []float32
	found []Neighbour
}

// Searcher returns a new Searcher. The graph must be complete before Search is called.
func (g *Graph) Searcher() *Searcher {
	return &Searcher{graph: g, seen: make([]uint16, len(g.place)), query: make([]float32, g.vectors.Width)}
}

// Search returns the k approximate nearest neighbors of query, nearest first, or all rows if there are fewer.
// effort is the size of the candidate list (HNSW's ef), and is raised to k if smaller. The result is valid until
// the next call.
func (s *Searcher) Search(query []float32, k, effort int) ([]Neighbour, error) {
	g := s.graph
	if len(query) != len(s.query) {
		return nil, fmt.Errorf("it has %d numbers, want %d", len(query), len(s.query))
	}
	copy(s.query, query)
	if err := g.vectors.Metric.Prepare(s.query); err != nil {
		return nil, err
	}
	s.find(s.query, max(effort, k, 1), noRow)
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

// noRow is the value of a search's without parameter when no row is excluded.
const noRow = -1

// find searches for nodes near x, and stores the nearest in s.best. effort is the maximum number of results. The
// last argument is a row to exclude, or noRow. It must not be the graph's entry point.
func (s *Searcher) find(x []float32, effort int, without int32) {
	s.descend(x, 0, without)
	s.walk(x, 0, effort, without)
	if len(s.best) < min(effort, s.graph.Nodes()) { // pruning has made some nodes unreachable
		s.sweep(x, effort)
	}
}

// descend searches greedily for x, from the graph's entry point down through the layers above the given level. It
// leaves the nearest node that it finds in s.best. The last argument is a row to exclude, or noRow.
func (s *Searcher) descend(x []float32, level int, without int32) {
	s.best, s.rows = s.best[:0], append(s.rows[:0], s.graph.entry)
	s.consider(x, s.rows, 1)
	for l := len(s.graph.layers) - 1; l > level; l-- {
		s.walk(x, l, 1, without)
	}
}

// walk runs a best-first search for x in one layer, starting from the candidates in s.best. effort (HNSW's ef) is
// the number of nearest candidates that it keeps. It is SEARCH-LAYER (algorithm 2 of the HNSW paper), with one
// sorted array in place of two heaps.
func (s *Searcher) walk(x []float32, level, effort int, without int32) {
	s.walks++
	if s.walks == 0 {
		clear(s.seen)
		s.walks++
	}
	seen, walk := s.seen, s.walks
	if without != noRow {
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

// sweep compares x by brute force with all nodes that the last layer search did not visit, and merges them into
// s.best.
func (s *Searcher) sweep(x []float32, effort int) {
	s.rows = s.rows[:0]
	for row, place := range s.graph.place {
		if s.seen[row] != s.walks && int(place) < s.graph.Nodes() {
			s.rows = append(s.rows, int32(row))
		}
	}
	s.consider(x, s.rows, effort)
}

// consider computes the distances from x to rows and merges the rows into s.best, which keeps at most effort
// candidates. It returns the first index of s.best that changed, or effort if none did.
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

// measure returns a proxy for the distance (see Vectors.gaps) between x and each of rows. The result is valid until
// the next call.
func (s *Searcher) measure(x []float32, rows []int32) []float32 {
	s.gaps = slices.Grow(s.gaps[:0], len(rows))[:len(rows)]
	s.graph.vectors.gaps(s.gaps, x, rows)
	return s.gaps
}

// choose selects a node's neighbors: it fills an empty adjacency list from the sorted candidates, which it
// overwrites. It skips candidates that are closer to an already chosen row than to the list's owner, so that links
// point in diverse directions. This is algorithm 4 of the HNSW paper.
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
