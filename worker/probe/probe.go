// Package probe (implementation detail) measures the latency and bandwidth between the ranks of a job. It runs for a
// few milliseconds before training, and times messages both in isolation and with all ranks sending concurrently.
//
// The phases of the measurement are separated by barriers. The results are gathered on rank 0, which fits a
// topology.Links cost model to them.
package probe

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/topology"
)

// lane is the transport lane (an independent set of connections) for probe messages. Communicators use the same
// lane, so they reuse the connections that the probe opens.
const lane = 0

// boardLane selects the transport.Board (a shared-memory area) through which the probe synchronizes the ranks of a
// host. Each lane, or independent channel of the transport, has its own. The probe uses the last lane, because
// communicators allocate theirs from 0.
const boardLane = transport.MaxLanes - 1

// maxTransfer limits the time spent on slow links. The probe tries the next message size, which is four times
// larger, only if the last transfer took less than this many seconds, excluding latency.
const maxTransfer = 1e-3

// prober is one rank's state while the ranks measure their communication costs.
type prober struct {
	mesh  transport.Mesh
	rank  int
	tree  *tree
	hosts [][]int // the ranks of each host
	host  []int   // ranks of the largest host, where all intra-host measurements run
	at    int     // this rank's index in host, or -1
	cores int     // per host
	send  []byte
	recv  []byte
	far   float64 // highest latency between hosts, in seconds; the same on all ranks
	times times
}

// Measure measures communication costs and returns them on rank 0. Other ranks get the zero value. Every rank of
// the mesh must call it before creating a communicator. cores is the number of CPUs that the ranks of a host share.
func Measure(mesh transport.Mesh, w topology.World, rank, cores int) (topology.Links, error) {
	p := &prober{mesh: mesh, rank: rank, tree: newTree(mesh, rank, w.Size()), hosts: w.ByHost(), cores: cores}
	for _, ranks := range p.hosts {
		if len(ranks) > len(p.host) {
			p.host = ranks
		}
	}
	p.at = slices.Index(p.host, rank)
	p.send, p.recv = make([]byte, 1<<20), make([]byte, 1<<20)
	for _, phase := range []func() error{p.measureFold, p.pair, p.withinHost, p.pairs, p.betweenHosts, p.memory} {
		if err := phase(); err != nil {
			return topology.Links{}, fmt.Errorf("measuring communication costs: %w", err)
		}
		if _, err := p.tree.barrier(0); err != nil {
			return topology.Links{}, fmt.Errorf("measuring communication costs: %w", err)
		}
	}
	all, err := p.tree.gather(&p.times)
	if err != nil || rank != 0 {
		return topology.Links{}, err
	}
	return links(w, all, cores)
}

// pair runs a ping-pong between two ranks of a host while the other ranks are idle. If no host has two ranks, it
// measures only the per-message overhead, between two hosts.
func (p *prober) pair() error {
	a, b := p.host[0], -1
	switch {
	case len(p.host) > 1:
		b = p.host[1]
	case len(p.hosts) > 1:
		a, b = p.hosts[0][0], p.hosts[1][0]
	}
	peer := -1
	switch p.rank {
	case a:
		peer = b
	case b:
		peer = a
	}
	if peer < 0 {
		return nil
	}
	leads := p.rank == a
	if _, err := p.ping(peer, leads, tinyBytes, 2); err != nil { // connects
		return err
	}
	if len(p.host) > 1 {
		if err := p.pingPong(local, 0, len(sizes[local]), peer, leads); err != nil {
			return err
		}
	}
	var err error
	p.times[burst][0], err = p.stream(peer, leads)
	return err
}

// withinHost times a ring exchange, in which every rank of a host concurrently sends to the next.
func (p *prober) withinHost() error {
	n := len(p.host)
	if p.at < 0 || n < 2 {
		return nil
	}
	for i, bytes := range sizes[together] {
		var err error
		if p.times[together][i], err = p.sendRecv(p.host[(p.at+1)%n], p.host[(p.at+n-1)%n], bytes, 1); err != nil {
			return err
		}
	}
	return nil
}

// pairs runs a ping-pong between the first ranks of pairs of hosts. In each round, host h is paired with h XOR a
// mask, so each host is in at most one pair.
func (p *prober) pairs() error {
	mine := slices.IndexFunc(p.hosts, func(ranks []int) bool { return ranks[0] == p.rank })
	for round, differ := range rounds(len(p.hosts)) {
		peer, leads := -1, false
		if other := mine ^ differ; mine >= 0 && other < len(p.hosts) {
			peer, leads = p.hosts[other][0], mine < other
			if _, err := p.ping(peer, leads, tinyBytes, 2); err != nil { // connects
				return err
			}
		}
		kind, slowest, empty := remote+round, 0.0, 0.0
		// Both ends must agree on when to stop increasing the size.
		for i := 0; i < len(sizes[kind]) && slowest < empty+maxTransfer; i++ {
			if peer >= 0 {
				if err := p.pingPong(kind, i, i+1, peer, leads); err != nil {
					return err
				}
			}
			var err error
			if slowest, err = p.tree.barrier(p.times[kind][i]); err != nil {
				return err
			}
			if i == 0 {
				empty = slowest
			}
		}
		p.far = max(p.far, empty)
	}
	return nil
}

// rounds returns one mask per round of measurements. In a round, host h is paired with host h XOR mask. With up to
// four hosts, the rounds cover all pairs. With more, they cover a sample of near and far pairs.
func rounds(hosts int) []int {
	switch {
	case hosts < 2:
		return nil
	case hosts == 2:
		return []int{1}
	case hosts <= 4:
		return []int{1, 2, 3}
	}
	var differ []int
	for bit := 1; bit < hosts && len(differ) < maxRounds; bit *= 2 {
		differ = append(differ, bit)
	}
	return differ
}

// connections is the minimum number of connections between two hosts in a bandwidth measurement, so that the result
// is the link's capacity and not a per-connection limit.
const connections = 4

// betweenHosts times a ring exchange, in which the ranks of every host concurrently send to the ranks of the next
// host. Each host uses as many ranks as the smallest host has. It then repeats the largest message size with only
// one connection per rank, for comparison.
func (p *prober) betweenHosts() error {
	n := len(p.hosts)
	if n < 2 {
		return nil
	}
	rails := rails(p.hosts)
	to, from := -1, -1
	for h, ranks := range p.hosts {
		if at := slices.Index(ranks[:rails], p.rank); at >= 0 {
			to, from = p.hosts[(h+1)%n][at], p.hosts[(h+n-1)%n][at]
		}
	}
	measure := func(kind, i, lanes int) (slowest float64, err error) {
		if to >= 0 {
			if p.times[kind][i], err = p.sendRecv(to, from, sizes[kind][i], lanes); err != nil {
				return 0, err
			}
		}
		return p.tree.barrier(p.times[kind][i])
	}
	last := -1
	for slowest := 0.0; last+1 < len(sizes[outward]) && slowest < p.far+25*maxTransfer; {
		last++
		var err error
		if slowest, err = measure(outward, last, max(1, connections/rails)); err != nil {
			return err
		}
	}
	_, err := measure(lone, last, 1)
	return err
}

// rails returns the number of ranks on the smallest host.
func rails(hosts [][]int) int {
	least := len(hosts[0])
	for _, ranks := range hosts {
		least = min(least, len(ranks))
	}
	return least
}
