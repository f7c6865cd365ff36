package topology

// blocks divides an operation's data among the ranks of a group. Block i is the range of chunks that the rank at
// position i holds after a reduce-scatter. Where possible, the ranges are computed rather than stored, so that
// building one rank's plan does not allocate an entry for every rank.
type blocks struct {
	lo, n int    // by default, block i is chunk lo+i of buffer 0
	ranks []int  // if set, block i is chunk ranks[i]
	spans []Span // if set, block i is spans[i]
}

// units returns a division of the data into n blocks, in which block i is just chunk lo+i of buffer 0.
func units(lo, n int) blocks { return blocks{lo: lo, n: n} }

// own returns a division of the data among the members of g, in which rank r gets chunk r.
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

// join returns the range of chunks that the data blocks i to j-1 cover together. Those blocks must be adjacent in
// the buffer.
func (b blocks) join(i, j int) Span {
	first, last := b.at(i), b.at(j-1)
	return Span{first.Buf, first.Lo, last.Hi}
}
