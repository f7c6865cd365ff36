package topology

import (
	"math"
	"math/bits"
)

// Simulating an algorithm takes time in proportion to the number of ranks, or its square, and every rank has to make
// the choice. For a large world, Select therefore uses a formula per algorithm. The formulas assume that all hosts are
// like the largest one, and ignore Links.Pairs. They cover only algorithms in which a rank has O(log n) peers.

// largeWorld is the largest number of ranks for which Select simulates the algorithms.
const largeWorld = 32

// A model prices the rounds of an algorithm, in nanoseconds.
type model struct {
	*Links
	ranks, hosts int
	local        int // ranks of the largest host
	perRack      int // hosts of the largest rack; 0 if racks don't limit the bandwidth
}

func newModel(w World, l *Links) model {
	m := model{Links: l, ranks: w.Size(), hosts: len(w.ByHost())}
	for _, ranks := range w.ByHost() {
		m.local = max(m.local, len(ranks))
	}
	if l.RackGBps > 0 {
		hosts := map[int]int{}
		for _, rack := range l.Racks {
			hosts[rack]++
			m.perRack = max(m.perRack, hosts[rack])
		}
	}
	return m
}

// predict returns the run time of algorithm n on b bytes, or infinity if there is no formula for n.
func (m model) predict(n Named, b float64) float64 {
	switch n.Kind {
	case AllReduce:
		switch n.Name {
		case "ring":
			return m.ring(m.ranks, m.hosts, b, true) + m.ring(m.ranks, m.hosts, b, false)
		case "rings-4":
			if m.divided() {
				wider := *m.Links
				wider.Remote.GBps *= 4
				m.Links = &wider
				return m.ring(m.ranks, m.hosts, b, true) + m.ring(m.ranks, m.hosts, b, false) + 2*float64(m.ranks)*float64(m.Handoff)
			}
		case "hierarchical":
			return m.hierarchical(1, b)
		case "hierarchical-4":
			return m.hierarchical(4, b)
		case "halving-doubling":
			return m.pairwise(b, true)
		case "circulant":
			return m.circulant(m.ranks, m.local, b, true) + m.circulant(m.ranks, m.local, b, false)
		case "doubling":
			return m.pairwise(b, false)
		}
	case ReduceScatter, AllGather:
		switch n.Name {
		case "ring":
			return m.ring(m.ranks, m.hosts, b, n.Kind == ReduceScatter)
		case "circulant":
			return m.circulant(m.ranks, m.local, b, n.Kind == ReduceScatter)
		}
	case Broadcast, Reduce:
		switch n.Name {
		case "binomial":
			return m.binomial(b, n.Kind == Reduce)
		case "chain-32":
			return m.chain(32, b, n.Kind == Reduce)
		case "double-tree-8":
			return m.doubleTree(8, b, n.Kind == Reduce)
		}
	default: // the only algorithm: a message to or from each rank
		return m.latency(m.hosts > 1) + float64(m.ranks-1)*m.busy(b/float64(m.ranks), 1, m.hosts > 1, false)
	}
	return math.Inf(1)
}

// per returns the time to move b bytes at a rate, where 0 means unlimited.
func per(b, gbps float64) float64 {
	if gbps <= 0 {
		return 0
	}
	return b / gbps
}

func (m model) latency(far bool) float64 {
	if far {
		return float64(m.Remote.Latency)
	}
	return float64(m.Local.Latency)
}

// busy returns how long it takes, without latency, for that many ranks of a host to each send and receive b bytes. far
// means that the messages leave the host.
func (m model) busy(b float64, senders int, far, reduce bool) float64 {
	all := b * float64(senders)
	work := 2 * (float64(m.Overhead) + per(b, m.CopyGBps))
	if reduce {
		work += per(b, m.FoldGBps)
	}
	if m.Cores > 0 {
		work *= max(1, float64(senders)/float64(m.Cores))
	}
	if far {
		return max(work, per(b, m.Remote.GBps), per(all, m.NICGBps))
	}
	return max(work, per(b, m.Local.GBps), per(all, m.HostGBps))
}

// round returns the time of a round in which that many ranks of every host exchange b bytes with peers anywhere.
func (m model) round(b float64, senders int, far, reduce bool) float64 {
	busy := m.busy(b, senders, far, reduce)
	if far {
		busy = max(busy, per(b*float64(senders*m.perRack), m.RackGBps))
	}
	return m.latency(far) + busy
}

// ring returns the time of one phase of a ring. Either its slowest link limits it, or a chunk's way around the ring.
func (m model) ring(ranks, hosts int, b float64, reduce bool) float64 {
	chunk, crossings := b/float64(ranks), 0
	if hosts > 1 {
		crossings = hosts
	}
	step := 0.0
	if ranks > hosts {
		step = m.busy(chunk, m.local-min(crossings, 1), false, reduce)
	}
	if crossings > 0 {
		step = max(step, m.busy(chunk, 1, true, reduce))
	}
	way := float64(crossings)*(m.latency(true)+m.busy(chunk, 1, true, reduce)) +
		float64(ranks-crossings)*(m.latency(false)+m.busy(chunk, 1, false, reduce))
	return max(float64(ranks)*step, way) * float64(ranks-1) / float64(ranks)
}

// circulant returns the time of one phase of the circulant algorithm, in a group of n ranks of which each host has
// the given number.
func (m model) circulant(n, local int, b float64, reduce bool) (took float64) {
	for s := n; s > 1; s = (s + 1) / 2 {
		took += m.round(b*float64(s/2)/float64(n), m.local, m.hosts > 1 && (s+1)/2*2 > local, reduce)
	}
	return took
}

func (m model) hierarchical(segments int, b float64) float64 {
	b /= float64(segments)
	within := m.ring(m.local, 1, b, true) + m.ring(m.local, 1, b, false)
	between := m.circulant(m.hosts, 1, b/float64(m.local), true) + m.circulant(m.hosts, 1, b/float64(m.local), false)
	between += float64(m.Handoff) * 4 * float64(bits.Len(uint(m.hosts-1))) // at both ends of each round of both phases
	return within + between + float64(segments-1)*max(within, between)
}

// pairwise returns the time of recursive doubling, or with halving, of recursive halving and doubling. Ranks beyond a
// power of two first hand their data to a neighbor, and get the result back.
func (m model) pairwise(b float64, halving bool) (took float64) {
	core := 1 << (bits.Len(uint(m.ranks)) - 1)
	if core < m.ranks {
		took = 2 * m.round(b, (m.local+1)/2, m.local == 1, true)
	}
	for distance := 1; distance < core; distance *= 2 {
		// Unless the numbers of ranks are powers of two, some of the nearer partners are on other hosts too.
		far := m.hosts > 1 && (distance >= m.local || core < m.ranks && 2*distance >= m.local || m.local&(m.local-1) != 0)
		senders := m.local
		if far {
			senders = min(m.local, distance)
		}
		if halving {
			b /= 2
			took += m.round(b, senders, far, false)
		}
		took += m.round(b, senders, far, true)
	}
	return took
}

func (m model) binomial(b float64, reduce bool) float64 {
	took := float64(bits.Len(uint(m.hosts-1))) * m.round(b, 1, true, reduce)
	for have := 1; have < m.local; have *= 2 {
		took += m.round(b, min(have, m.local-have), false, reduce)
	}
	return took
}

// chain returns the time of a pipelined broadcast or reduction through all ranks in turn.
func (m model) chain(segments int, b float64, reduce bool) float64 {
	piece := b / float64(segments)
	frame := piece // a rank passes on each frame as it arrives
	if m.PieceBytes > 0 {
		frame = min(piece, float64(m.PieceBytes))
	}
	// While the first frame crosses a host, half of the host's ranks on average are already passing on later ones.
	way := float64(m.hosts-1)*m.round(frame, 1, true, reduce) + float64(m.ranks-m.hosts)*m.round(frame, m.local/2, false, reduce)
	step := m.busy(piece, m.local-1, false, reduce)
	if m.hosts > 1 {
		step = max(step, m.busy(piece, 1, true, reduce))
	}
	return way + float64(segments-1)*step
}

// doubleTree returns the time of a pipelined broadcast or reduction along two trees, each with half of the data.
func (m model) doubleTree(segments int, b float64, reduce bool) float64 {
	piece := b / float64(2*segments)
	near := m.round(2*piece, max(m.local-1, 1), false, reduce) + float64(m.Handoff)
	far := m.round(2*piece, min(m.local, 2), true, reduce) + float64(m.Handoff)
	step := 0.0
	if m.local > 1 {
		step = near
	}
	if m.hosts > 1 {
		step = max(step, far)
	}
	return float64(bits.Len(uint(m.hosts-1)))*far + float64(min(m.local-1, 1))*near + float64(segments-1)*step
}
