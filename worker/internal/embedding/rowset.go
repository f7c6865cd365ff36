package embedding

import "math/bits"

// A rowSet numbers the distinct row indices of an embedding table in order of first appearance. It is a hash table
// with linear probing, so its size depends on the rows used in a step and not on the size of the embedding table.
type rowSet struct {
	list  []int32
	cells []int32 // 1-based indices into list; at most half are in use
	shift int
}

// reset empties the set and allocates space for the given maximum number of rows.
func (s *rowSet) reset(most int) {
	size := bits.Len(uint(max(2*most-1, 1)))
	s.list, s.cells, s.shift = s.list[:0], resized(s.cells, 1<<size), 32-size
	clear(s.cells)
}

// cell returns the cell that holds row, or the empty cell for it.
func (s *rowSet) cell(row int32) *int32 {
	const golden = 0x9E3779B9 // Knuth's multiplicative hashing
	for i := int(uint32(row) * golden >> s.shift); ; i = (i + 1) & (len(s.cells) - 1) {
		if c := &s.cells[i]; *c == 0 || s.list[*c-1] == row {
			return c
		}
	}
}

// add inserts row if it is new, and returns its index in list.
func (s *rowSet) add(row int32) int32 {
	c := s.cell(row)
	if *c == 0 {
		s.list = append(s.list, row)
		*c = int32(len(s.list))
	}
	return *c - 1
}

func (s *rowSet) has(row int32) bool { return *s.cell(row) != 0 }
