package probe

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// A Rate holds bounds on the bandwidth between two hosts, in GB/s. A busy host delays messages, so the bounds are
// wider when the hosts are busier.
type Rate struct {
	Hosts [2]int  // host indices in the world, lower first
	Least float64 // the best observed bandwidth
	Most  float64 // after subtracting the delays that short messages also see; may be infinite
}

// Effort sets how long [Rates] measures each link. For is the target duration. Least and Most are the minimum and
// maximum number of round trips, and take precedence over it.
type Effort struct {
	Least, Most int
	For         time.Duration
}

// rateBytes is the size of the long messages with which Rates measures bandwidth. Traffic shapers let shorter
// bursts through at full speed.
const rateBytes = 256 << 10

// Indices of the two values that Rates stores in a rank's times for each link: the fastest time of a long message,
// and the estimated delay that is not due to bandwidth. Both are one-way times (half a round trip).
const (
	fastestLong = iota
	delay
)

// Rates measures the bandwidth of the same inter-host links as Measure, and returns the results on rank 0. Every
// rank must call it. It sends on the transport's first set of connections (lane 0), so no collective may be using
// those.
func Rates(mesh transport.Mesh, w topology.World, rank int, e Effort) (rates []Rate, err error) {
	p := &prober{mesh: mesh, rank: rank, tree: newTree(mesh, rank, w.Size()), hosts: w.ByHost()}
	all, err := p.tryAll(e)
	if err != nil {
		return nil, fmt.Errorf("measuring the links between hosts: %w", err)
	}
	for round, differ := range rounds(len(p.hosts)) {
		for h := 0; rank == 0 && h < len(p.hosts); h++ {
			t := all[p.hosts[h][0]][remote+round]
			if long := t[fastestLong]; long > 0 {
				rates = append(rates, Rate{[2]int{h, h ^ differ}, rateBytes / long / 1e9, rateBytes / max(long-t[delay], 0) / 1e9})
			}
		}
	}
	return rates, nil
}

// tryAll measures the bandwidth between pairs of hosts, one round of disjoint pairs at a time. On rank 0, it
// returns the times of all ranks.
func (p *prober) tryAll(e Effort) ([]times, error) {
	mine := slices.IndexFunc(p.hosts, func(ranks []int) bool { return ranks[0] == p.rank })
	if mine >= 0 {
		p.send, p.recv = make([]byte, rateBytes), make([]byte, rateBytes)
	}
	for round, differ := range rounds(len(p.hosts)) {
		if _, err := p.tree.barrier(0); err != nil {
			return nil, err
		}
		if other := mine ^ differ; mine >= 0 && other < len(p.hosts) {
			if err := p.try(remote+round, p.hosts[other][0], mine < other, e); err != nil {
				return nil, err
			}
		}
	}
	return p.tree.gather(&p.times)
}

// try measures the link to peer by alternating ping-pongs of long and short messages, and stores the results in
// p.times[kind]. The argument leads is true on the rank that sends first. That rank decides when to stop, and
// signals it in its short message.
func (p *prober) try(kind, peer int, leads bool, e Effort) error {
	if _, err := p.ping(peer, leads, tinyBytes, 1); err != nil { // connects
		return err
	}
	began, fastest, shortest, sum := time.Now(), math.Inf(1), math.Inf(1), 0.0
	for n := 1; ; n++ {
		long, err := p.ping(peer, leads, rateBytes, 1)
		if err != nil {
			return err
		}
		p.send[0] = 0
		if leads && (n >= e.Most || n >= e.Least && time.Since(began) >= e.For) {
			p.send[0] = 1
		}
		short, err := p.ping(peer, leads, tinyBytes, 1)
		if err != nil {
			return err
		}
		fastest, shortest, sum = min(fastest, long), min(shortest, short), sum+short
		if p.send[0] == 1 || p.recv[0] == 1 {
			// A long message is sent in pieces, and each piece may wait for a CPU.
			const pieces = 4
			p.times[kind][fastestLong], p.times[kind][delay] = fastest, shortest+pieces*(sum/float64(n)-shortest)
			return nil
		}
	}
}
