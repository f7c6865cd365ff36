package topology

import (
	"math"
	"time"
)

// A symmetry lets the simulator run only a few representative ranks, because the other ranks do the same thing at
// the same time. It maps ranks to their numbers in the simulation.
//
// For example, a ring over hosts with four ranks each looks the same from every host: rank 4 on host 1 mirrors rank
// 0 on host 0. Simulating one host is enough. When it sends a message to the next host, an equivalent message
// arrives from the previous one.
//
//	… ─ 14 ─ 15 ─ [ 0 ─ 1 ─ 2 ─ 3 ] ─ 4 ─ 5 ─ …        3 sends to 4, which is represented by 0;
//	               └──────────────┘                     0 treats it as a message from 15
//
// The zero symmetry simulates all ranks under their own numbers.
type symmetry struct {
	order []int // all ranks, ordered by host
	at    []int // position of each rank in order
	few   int   // only order[:few] is simulated; a rank's number is its position in order
}

// size returns the number of simulated ranks.
func (w symmetry) size(world World) int {
	if w.few == 0 {
		return world.Size()
	}
	return w.few
}

// number returns a rank's index in the simulation. The simulated ranks come first, so the index of any other rank
// is at least w.size(world).
func (w symmetry) number(rank int) int {
	if w.few == 0 {
		return rank
	}
	return w.at[rank]
}

// sends maps a message from rank to the rank to into a simulation that runs only representative ranks. The result
// stands is the simulated rank that represents the receiver. The result key is the simulation's number for the rank
// from which that representative receives the equivalent message.
func (w symmetry) sends(rank, to int) (stands, key int32) {
	if w.few == 0 {
		return int32(to), int32(rank)
	}
	n, at := len(w.order), w.at[to]
	stands = int32(at % w.few)
	return stands, int32((w.at[rank] - at + int(stands) + n) % n)
}

// Limits on the total number of steps in all ranks' plans. Up to wholeSteps, every rank is simulated. Above
// maxSteps, the run time is approximated if possible.
const (
	wholeSteps = 1 << 18
	maxSteps   = 1 << 22
)

// findSymmetry looks for a rotation of the ranks that leaves the plans of algorithm a unchanged (see symmetry). The
// argument first is any one rank's plan. findSymmetry also returns the data size for which the symmetry holds. That
// may differ slightly from bytes, because the chunk sizes must repeat with the rotation too.
func findSymmetry(w World, a Algorithm, first Plan, bytes int64, l *Links) (symmetry, int64, bool) {
	n := w.Size()
	period, even := rotationPeriod(w, l)
	if !even || first.Chunks != n || period == n {
		return symmetry{}, 0, false
	}
	elements := (bytes + 3) / 4
	best, cut, most := 0, int64(0), maxSteps
	if elements < int64(n) {
		most = wholeSteps // some chunks are empty, so the symmetry is only approximate anyway
	}
	for few := period; few < n && few*first.steps() <= max(most, min(period*first.steps(), 2*maxSteps)); few += period {
		if n%few != 0 {
			continue
		}
		// The chunk lengths have period few if part divides the number of elements.
		part := int64(n / few)
		best, cut = few, max(1, (elements+part/2)/part)*part
		if off := max(cut-elements, elements-cut); 200*off <= elements {
			break
		}
	}
	if best == 0 {
		return symmetry{}, 0, false
	}
	t := symmetry{order: w.order(), at: w.index.at, few: best}
	return t, 4 * cut, t.holds(w, a, 4*cut)
}

// rotationPeriod returns the number of ranks, in host order, after which the layout of hosts and racks repeats. The
// second result is false if the layout is irregular, for example if hosts have different numbers of ranks.
func rotationPeriod(w World, l *Links) (period int, even bool) {
	hosts := w.ByHost()
	for _, ranks := range hosts {
		if len(ranks) != len(hosts[0]) {
			return 0, false
		}
	}
	if !alike(l.Pairs) {
		return 0, false
	}
	rack := func(host int) int { return l.rack(w.Hosts[hosts[host][0]]) }
	same := 1 // number of hosts in the first rack
	for same < len(hosts) && rack(same) == rack(0) {
		same++
	}
	seen := make(map[int]bool)
	for host := range hosts {
		if host%same == 0 {
			if seen[rack(host)] {
				return 0, false
			}
			seen[rack(host)] = true
		} else if rack(host) != rack(host-1) {
			return 0, false
		}
	}
	if same == len(hosts) { // one rack
		return len(hosts[0]), true
	}
	return same * len(hosts[0]), len(hosts)%same == 0
}

// alike reports whether the links between all pairs of hosts differ by no more than measurement noise.
func alike(pairs map[[2]int]Link) bool {
	if len(pairs) == 0 {
		return true
	}
	least, most := Link{Latency: math.MaxInt64, GBps: math.Inf(1)}, Link{}
	for _, l := range pairs {
		least.Latency, most.Latency = min(least.Latency, l.Latency), max(most.Latency, l.Latency)
		least.GBps, most.GBps = min(least.GBps, l.GBps), max(most.GBps, l.GBps)
	}
	return most.GBps <= 1.5*least.GBps && most.Latency <= 2*least.Latency+100*time.Microsecond
}

// holds reports whether the symmetry is valid for algorithm a. For a sample of ranks, it checks that each has the
// same plan as the simulated rank that represents it, with the peers rotated accordingly.
func (w symmetry) holds(world World, a Algorithm, bytes int64) bool {
	n := len(w.order)
	for _, at := range []int{0, w.few / 2, w.few - 1} {
		stands := a(world, w.order[at])
		bounds := cuts(bytes, stands)
		for _, by := range []int{w.few, n / w.few / 2 * w.few, n - w.few} {
			if !w.alike(stands, a(world, w.order[at+by]), by, bounds) {
				return false
			}
		}
	}
	return true
}

// alike reports whether plan q equals plan p with all peers rotated by the given number of ranks.
func (w symmetry) alike(p, q Plan, by int, bounds []int64) bool {
	if len(p.Tracks) != len(q.Tracks) {
		return false
	}
	turned := func(from, to int) bool {
		return from == to && from == None || from != None && to != None && (w.at[from]+by)%len(w.order) == w.at[to]
	}
	bytes := func(s Span) int64 { return bounds[s.Hi] - bounds[s.Lo] }
	for t := range p.Tracks {
		if len(p.Tracks[t]) != len(q.Tracks[t]) {
			return false
		}
		for i := range p.Tracks[t] {
			x, y := &p.Tracks[t][i], &q.Tracks[t][i]
			if !turned(x.SendTo, y.SendTo) || !turned(x.RecvFrom, y.RecvFrom) || len(x.After)+len(y.After) > 0 ||
				bytes(x.Send) != bytes(y.Send) || bytes(x.Recv) != bytes(y.Recv) || x.Reduce != y.Reduce {
				return false
			}
		}
	}
	return true
}

// steps returns the total number of steps on all tracks.
func (p Plan) steps() int {
	n := 0
	for _, track := range p.Tracks {
		n += len(track)
	}
	return n
}
