package topology

// ring is the reduce-scatter and all-gather of the ring all-reduce. In each of the two phases, every rank sends n−1
// blocks of the data to the next rank and receives n−1 from the previous one. Every link therefore carries 2(n−1)/n
// of the data, which is optimal (Patarasuk and Yuan, Bandwidth optimal all-reduce algorithms for clusters of
// workstations, JPDC 69, 2009).
//
//	step      0        1        2             block that a rank sends; after the last
//	rank 0    3 →1     2 →1     1 →1          step rank p has the sum of block p
//	rank 1    0 →2     3 →2     2 →2
//	rank 2    1 →3     0 →3     3 →3
//	rank 3    2 →0     1 →0     0 →0
var ring = phases{group.ringReduceScatter, group.ringAllGather}

// Ring is the bandwidth-optimal ring all-reduce. It takes 2(n−1) steps, each of which sends 1/n of the data. The
// ring is ordered by host, so it enters and leaves each host only once.
func Ring(w World, rank int) Plan { return ring.allReduce(w, rank) }

// RingsIn returns an all-reduce that runs several rings concurrently, each with a share of the data and its own
// connections. It helps on networks that limit each connection to a fraction of the host's bandwidth.
func RingsIn(rings int) Algorithm {
	return func(w World, rank int) Plan {
		g := w.group(rank)
		p := Plan{Rank: rank, Size: w.Size(), Chunks: rings * g.size(), Tracks: make([][]Step, rings)}
		for i := range p.Tracks {
			b := units(i*g.size(), g.size())
			p.Tracks[i] = append(ring.reduceScatter(g, b), ring.allGather(g, b)...)
		}
		return p
	}
}

// RingReduceScatter is the first phase of [Ring]. It leaves rank r with the sum of chunk r.
func RingReduceScatter(w World, rank int) Plan {
	g := w.group(rank)
	return single(w, rank, w.Size(), g.ringReduceScatter(g.own()))
}

// RingAllGather is the second phase of [Ring]. It leaves every rank with all chunks.
func RingAllGather(w World, rank int) Plan {
	g := w.group(rank)
	return single(w, rank, w.Size(), g.ringAllGather(g.own()))
}

func (g group) ringReduceScatter(b blocks) []Step {
	steps := make([]Step, 0, 2*g.size())
	for k := range g.size() - 1 {
		steps = append(steps, Step{
			SendTo: g.at(g.me + 1), Send: b.at(g.wrap(g.me - 1 - k)),
			RecvFrom: g.at(g.me - 1), Recv: b.at(g.wrap(g.me - 2 - k)), Reduce: true,
		})
	}
	return steps
}

func (g group) ringAllGather(b blocks) []Step {
	steps := make([]Step, 0, g.size())
	for k := range g.size() - 1 {
		steps = append(steps, Step{
			SendTo: g.at(g.me + 1), Send: b.at(g.wrap(g.me - k)),
			RecvFrom: g.at(g.me - 1), Recv: b.at(g.wrap(g.me - 1 - k)),
		})
	}
	return steps
}
