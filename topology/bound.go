package topology

// lowerBound returns a lower bound, in nanoseconds, on the run time of algorithm a. It uses the plans of only a few
// ranks: the first, the last, and those of one host. It is cheap, so Select uses it to prune candidates.
func lowerBound(w World, a Algorithm, bytes int64, l Links) float64 {
	n := w.Size()
	ranks := []int{0, n / 2, n - 1}
	for _, host := range w.ByHost() {
		if w.Hosts[host[0]] == w.Hosts[n/2] {
			ranks = append(ranks, host[:min(len(host), boundRanks)]...)
		}
	}
	var s *script
	added := make(map[int]bool, len(ranks))
	for _, rank := range ranks {
		if added[rank] {
			continue
		}
		added[rank] = true
		p := a(w, rank)
		if s == nil {
			s = newScript(w, &l, bytes, p, symmetry{})
		}
		s.add(p)
	}
	return s.least()
}

// boundRanks is the maximum number of one host's ranks that lowerBound examines.
const boundRanks = 16

// load is the time in nanoseconds that a host's ranks occupy each of its shared resources: the memory bus, the
// outgoing network link and the cores.
type load struct{ bus, out, cores float64 }

// least returns a lower bound, in nanoseconds, on the run time of the plans in s. It assumes that no rank ever
// waits for a message, and only adds up the send and receive costs per rank and per host.
func (s *script) least() float64 {
	l := s.links
	longest := 0.0
	hosts := make(map[int32]load, 4)
	for _, track := range s.tracks {
		host := hosts[s.host[track.rank]]
		sends, recvs, works := 0.0, 0.0, 0.0
		for i := track.lo; i < track.hi; i++ {
			m := &s.moves[i]
			if m.out > 0 {
				pieces, _, _ := l.pieces(m.out)
				work := pieces*float64(l.Overhead) + transferNs(m.out, l.CopyGBps)
				works += work
				if !track.inline {
					work = max(work, float64(l.Overhead)+transferNs(m.out, s.costs[m.link].GBps))
				}
				sends += work
				if m.far {
					host.out += transferNs(m.out, l.NICGBps)
				} else {
					host.bus += transferNs(m.out, l.HostGBps)
				}
			}
			if m.in > 0 {
				pieces, _, _ := l.pieces(m.in)
				work := pieces*float64(l.Overhead) + transferNs(m.in, l.CopyGBps)
				if m.reduce {
					work += transferNs(m.in, l.FoldGBps)
				}
				works += work
				recvs += work
			}
		}
		if track.inline {
			longest = max(longest, sends+recvs)
		} else {
			longest = max(longest, sends, recvs)
		}
		if l.Cores > 0 {
			host.cores += works / float64(l.Cores)
		}
		hosts[s.host[track.rank]] = host
		longest = max(longest, host.bus, host.out, host.cores)
	}
	return longest
}
