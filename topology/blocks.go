package topology

// blocks assigns a block of the data, which is a span of chunks, to each rank of a group. After a reduce-scatter,
// member i holds span at(i). The spans are computed where possible, so that building one rank's plan does not
// allocate a list of all ranks.
type blocks struct {
	lo, n int    // by default, block i is chunk lo+i of buffer 0
	ranks []int  // if set, block i is chunk ranks[i]
	spans []Span // if set, block i is spans[i]
}

// units returns n single-chunk blocks of buffer 0, starting at chunk lo.
func units(lo, n int) blocks { return blocks{lo: lo, n: n} }

// own returns the division of the data in which each member of g is assigned the chunk whose number is the member's
// rank.
func (g group) own() blocks { return blocks{n: len(g.ranks), ranks: g.ranks} }

// size returns the number of blocks.
func (b blocks) size() int { return b.n }

// at returns the span of chunks that is assigned to the group member at position i.
func (b blocks) at(i int) Span {
	switch {
	case b.spans != nil:
		return b.spans[i]
	case b.ranks != nil:
		return Span{0, b.ranks[i], b.ranks[i] + 1}
	}
	return Span{0, b.lo + i, b.lo + i + 1}
}

// join returns the span of blocks [i, j), which must be contiguous.
func (b blocks) join(i, j int) Span {
	first, last := b.at(i), b.at(j-1)
	return Span{first.Buf, first.Lo, last.Hi}
}
