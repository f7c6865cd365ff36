// Package mesh decides which rank holds which part of the training state. It consists of pure functions, so all
// ranks reach the same decision without communicating:
//
//	Arrange   puts the ranks on a mesh with data, pipeline and tensor axes
//	Place     chooses a Placement for each parameter
//	Assign    lists the shards of the state, and the ranks that must hold each one
//	Moves     lists the transfers that lead from the current holders to those ranks
//
// A coordinate is a position within one replica of the model: a pipeline stage and a tensor-parallel shard. Plain
// data parallelism is the simplest case: a mesh with one coordinate, and one shard that all ranks hold.
package mesh

import "slices"

// None stands for "no rank" and "no coordinate".
const None = -1

// A Shape is the size of a mesh's pipeline and tensor axes. Both are at least 1. The size of the data axis follows
// from the number of ranks.
type Shape struct{ Stages, Parts int }

// Size returns the number of coordinates, which is the number of ranks in one replica of the model. A coordinate is
// numbered stage × Parts + part, where part is the index of the tensor-parallel shard.
func (s Shape) Size() int { return s.Stages * s.Parts }

// A Position is a rank's place on the mesh.
type Position struct {
	Coordinate int // None if the rank is not a member
	Replica    int // index on the data axis; the number of replicas for a spare
}

// A Mesh is an arrangement of ranks. In this example, horizontal lines join tensor-parallel groups, and vertical
// lines join pipeline groups:
//
//	          replica 0    replica 1
//	stage 0    0 ─── 1      4 ─── 5
//	           │     │      │     │
//	stage 1    2 ─── 3      6 ─── 7
//
// Ranks 0 and 4 are data-parallel peers, as are 1 and 5, and so on. A rank 8 would be a spare: it computes nothing,
// and keeps a backup of one coordinate's state.
type Mesh struct {
	Shape
	Members   []int      // the ranks on the mesh, in increasing order
	Hosts     []int      // by rank
	Positions []Position // by rank
	Replicas  [][]int    // by replica and coordinate: the rank
	// Backups gives, by coordinate, a rank that keeps that coordinate's state without computing its gradients, or
	// None. It is a spare, or a rank of another coordinate.
	Backups []int
}

// Peers returns the data-parallel peers at a coordinate, in the order of their replicas. Spares are not included.
func (m *Mesh) Peers(coordinate int) []int {
	ranks := make([]int, len(m.Replicas))
	for i, replica := range m.Replicas {
		ranks[i] = replica[coordinate]
	}
	return ranks
}

// Spare reports whether a rank is left over after forming complete replicas.
func (m *Mesh) Spare(rank int) bool { return m.Positions[rank].Replica == len(m.Replicas) }

// Arrange puts the given ranks on a mesh. hosts[r] is the host of rank r, and current[r] is the coordinate whose
// state it has, or None. If secondCopy is set and there is only one replica, each coordinate gets a backup.
//
// If there are too few members for one replica, some get several coordinates. Such a mesh cannot train, but it can
// keep the state until more ranks join.
func Arrange(s Shape, members, current, hosts []int, secondCopy bool) *Mesh {
	m := &Mesh{
		Shape: s, Members: members, Hosts: hosts,
		Positions: slices.Repeat([]Position{{None, None}}, len(hosts)), Backups: slices.Repeat([]int{None}, s.Size()),
	}
	switch {
	case s.Size() == 1: // replicas are in rank order, so that all ranks together are the data-parallel group
		for i, r := range members {
			m.Positions[r], m.Replicas = Position{0, i}, append(m.Replicas, []int{r})
		}
	case len(members) < s.Size():
		m.crowd(current)
	default:
		m.arrange(current)
		if secondCopy && len(m.Replicas) == 1 {
			m.pair()
		}
	}
	return m
}

// crowd forms one model replica when there are fewer ranks than it needs, by giving some ranks several coordinates.
// Each rank r keeps current[r], the coordinate whose state it already has.
func (m *Mesh) crowd(current []int) {
	ranks := make([]int, m.Size())
	for c := range ranks {
		ranks[c] = m.Members[c%len(m.Members)]
	}
	for _, r := range m.Members {
		if current[r] != None {
			ranks[current[r]] = r
		}
	}
	m.Replicas = [][]int{ranks}
}

// pair chooses backup ranks on a mesh with a single model replica. Each coordinate that no spare rank backs up gets
// a rank of the replica as its backup, on another host if possible. pair orders the hosts by their coordinates and
// not by rank, so that the choice stays the same when ranks are renumbered.
func (m *Mesh) pair() {
	ranks := m.Replicas[0]
	hosts := make([]int, len(ranks))
	for c, r := range ranks {
		hosts[c] = slices.IndexFunc(ranks, func(o int) bool { return m.Hosts[o] == m.Hosts[r] })
	}
	for c, other := range partners(hosts) {
		if m.Backups[c] == None {
			m.Backups[c] = ranks[other]
		}
	}
}

// hostsOf returns the host of each of the given ranks.
func (m *Mesh) hostsOf(ranks []int) []int {
	hosts := make([]int, len(ranks))
	for i, r := range ranks {
		hosts[i] = m.Hosts[r]
	}
	return hosts
}

// partners returns, for each index of hosts, the index that keeps the second copy of its state. The indices are
// sorted by host into a ring, and the partner is k positions later. Here k is the number of indices on the largest
// host, but at most half of all. A partner is thus on another host, unless one host has more than half.
//
//	host     a a b b c
//	index    0 1 2 3 4
//	partner  2 3 4 0 1
func partners(hosts []int) []int {
	ring, onHost, k := make([]int, len(hosts)), map[int]int{}, 0
	for i, h := range hosts {
		ring[i] = i
		onHost[h]++
		k = max(k, onHost[h])
	}
	slices.SortStableFunc(ring, func(a, b int) int { return hosts[a] - hosts[b] })
	k = min(k, max(len(ring)/2, 1))
	partner := make([]int, len(ring))
	for at, i := range ring {
		partner[i] = ring[(at+k)%len(ring)]
	}
	return partner
}
