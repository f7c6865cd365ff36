package topology

// A group is a list of ranks in the order that an algorithm numbers them. me is the position of the rank whose plan
// is being built.
type group struct {
	ranks []int
	me    int
}

// groupOf returns the group of ranks, with me set to the position of rank.
func groupOf(ranks []int, rank int) group {
	for i, r := range ranks {
		if r == rank {
			return group{ranks, i}
		}
	}
	panic("topology: rank is not in its group")
}

// group returns the group of all ranks, ordered by host.
func (w World) group(rank int) group {
	if w.index != nil {
		return group{w.index.order, w.index.at[rank]}
	}
	return groupOf(w.order(), rank)
}

// natural returns the group of all ranks, in rank order.
func natural(w World, rank int) group {
	if w.index != nil {
		return group{w.index.natural, rank}
	}
	return group{naturals(w.Size()), rank}
}

func (g group) size() int { return len(g.ranks) }

// at returns the rank at a position, wrapping around.
func (g group) at(pos int) int { return g.ranks[g.wrap(pos)] }

// wrap maps a position in [−n, 2n) to [0, n), where n is the size of the group.
func (g group) wrap(pos int) int {
	switch n := len(g.ranks); {
	case pos < 0:
		return pos + n
	case pos >= n:
		return pos - n
	}
	return pos
}

// phases holds the two phases of an all-reduce over a group. After reduceScatter, the rank at position p holds the
// reduced block p, and allGather starts from that state. Phases compose: Hierarchical uses one pair within the
// hosts and another between them.
type phases struct {
	reduceScatter, allGather func(g group, b blocks) []Step
}

// allReduce runs both phases over all ranks, ordered by host, with one chunk per rank.
func (h phases) allReduce(w World, rank int) Plan {
	g := w.group(rank)
	b := units(0, g.size())
	return single(w, rank, b.size(), append(h.reduceScatter(g, b), h.allGather(g, b)...))
}

// single returns a plan for rank that runs the given steps sequentially, on one track.
func single(w World, rank, chunks int, steps []Step) Plan {
	return Plan{Rank: rank, Size: w.Size(), Chunks: chunks, Tracks: [][]Step{steps}}
}

func send(to int, s Span) Step { return Step{SendTo: to, RecvFrom: None, Send: s} }

func recv(from int, s Span, reduce bool) Step {
	return Step{SendTo: None, RecvFrom: from, Recv: s, Reduce: reduce}
}
