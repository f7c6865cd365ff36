package topology

// Hierarchical is a two-level all-reduce. It runs a ring reduce-scatter within each host, an all-reduce across
// hosts, and a ring all-gather within each host. The ranks on different hosts that hold the same part of the data
// form a rail, and each rail runs [Circulant], in ⌈log₂ hosts⌉ rounds per phase. A host's link carries the data
// once in each direction, regardless of the number of ranks on the host.
//
//	          host 0         host 1
//	          0 ─ 1          2 ─ 3 ─ 4        track 0   reduce-scatter in the host
//	rail 0    0 ──────────── 2
//	rail 1    0 ──────────────── 3            track 1   all-reduce over each rail
//	rail 2        1 ──────────────── 4
//	          0 ─ 1          2 ─ 3 ─ 4        track 2   all-gather in the host
//
// The number of rails equals the number of ranks on the largest host. A rank on a smaller host may belong to
// several rails.
func Hierarchical(w World, rank int) Plan { return HierarchicalIn(1)(w, rank) }

// ringHosts is the largest number of hosts for which the pipelined hierarchical all-reduce uses a ring between
// hosts. With more hosts it uses the circulant algorithm.
const ringHosts = 16

// HierarchicalIn returns a pipelined [Hierarchical] that splits the data into segments. While one segment crosses
// between hosts, the next is reduced within the hosts and the previous one is gathered.
func HierarchicalIn(segments int) Algorithm {
	return func(w World, rank int) Plan {
		hosts := w.ByHost()
		l := level{hosts: hosts}
		var mine group
		for _, ranks := range hosts {
			l.rails = max(l.rails, len(ranks))
			if w.Hosts[ranks[0]] == w.Hosts[rank] {
				mine = groupOf(ranks, rank)
			}
		}
		rails := l.railsOf(mine)
		between := circulant
		if segments > 1 && len(hosts) <= ringHosts {
			between = ring
		}
		p := Plan{Rank: rank, Size: w.Size(), Chunks: segments * l.rails * len(hosts), Tracks: make([][]Step, 3)}
		for s := range segments {
			base := s * l.rails * len(hosts)
			parts := l.parts(mine, base)
			var before []Ref
			before = p.extend(0, ring.reduceScatter(mine, parts), before)
			before = p.extend(1, l.between(between, rails, base), before)
			p.extend(2, ring.allGather(mine, parts), before)
		}
		return p
	}
}

// extend appends steps to a track and makes them depend on the steps in before. It returns the dependencies for the
// steps that follow.
func (p *Plan) extend(track int, steps []Step, before []Ref) []Ref {
	if len(steps) == 0 {
		return before
	}
	steps[0].After = before
	p.Tracks[track] = append(p.Tracks[track], steps...)
	return []Ref{{track, len(p.Tracks[track]) - 1}}
}

// level describes the stage of the hierarchical all-reduce that runs between hosts. It lists the ranks of each
// host, and counts the rails: groups of one rank per host that each all-reduce len(hosts) chunks of the data.
type level struct {
	hosts [][]int
	rails int
}

// share returns the range [lo, hi) of the rails that a rank belongs to. A rail is a group of one rank per host that
// all-reduces one part of the data. pos is the rank's position among the n ranks of its host.
func (l level) share(pos, n int) (lo, hi int) { return pos * l.rails / n, (pos + 1) * l.rails / n }

// parts returns the range of chunks that each rank of a host holds after the reduce-scatter within the host. base
// is the first chunk of the data being reduced.
func (l level) parts(host group, base int) blocks {
	parts := make([]Span, host.size())
	for pos := range parts {
		lo, hi := l.share(pos, host.size())
		parts[pos] = Span{0, base + lo*len(l.hosts), base + hi*len(l.hosts)}
	}
	return blocks{n: len(parts), spans: parts}
}

// A rail is the group of ranks, one per host, that all-reduces one part of the data.
type rail struct {
	number int
	group
}

// railsOf returns the rails that the rank at position host.me of its host belongs to. A rail is a group of one rank
// per host that all-reduces one part of the data.
func (l level) railsOf(host group) []rail {
	var rails []rail
	lo, hi := l.share(host.me, host.size())
	for number := lo; number < hi; number++ {
		members := make([]int, 0, len(l.hosts))
		for _, ranks := range l.hosts {
			pos := 0
			for _, end := l.share(pos, len(ranks)); end <= number; _, end = l.share(pos, len(ranks)) {
				pos++
			}
			members = append(members, ranks[pos])
		}
		rails = append(rails, rail{number, groupOf(members, host.ranks[host.me])})
	}
	return rails
}

// between returns a rank's steps for the all-reduce between hosts, in each of its inter-host groups (rails) in
// turn. All ranks process their rails in the same order, which rules out deadlock.
func (l level) between(h phases, rails []rail, base int) []Step {
	var steps []Step
	for _, r := range rails {
		b := units(base+r.number*len(l.hosts), len(l.hosts))
		steps = append(steps, h.reduceScatter(r.group, b)...)
		steps = append(steps, h.allGather(r.group, b)...)
	}
	return steps
}
