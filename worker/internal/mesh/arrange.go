package mesh

import (
	"cmp"
	"slices"
)

// An arranger gives coordinates to the members of a mesh. It identifies a member by its index in Mesh.Members.
type arranger struct {
	parts      int
	hosts      []int   // by member
	coordinate []int   // by member: the coordinate given so far
	needs      []int   // by coordinate: number of members still needed
	onHost     [][]int // by host and coordinate: number of members so far
}

// arrange forms as many replicas as possible, and makes the remaining ranks spares. Ranks keep their current
// coordinates if possible, to avoid transfers. The other ranks get the vacant coordinates, with each
// tensor-parallel group on one host if possible.
func (m *Mesh) arrange(current []int) {
	n := len(m.Members)
	replicas, spares := n/m.Size(), n%m.Size()
	a := arranger{parts: m.Parts, hosts: m.hostsOf(m.Members), coordinate: slices.Repeat([]int{None}, n), needs: slices.Repeat([]int{replicas}, m.Size())}
	a.onHost = a.countByHost(nil)
	makeSpare := func(member, coordinate int) {
		rank := m.Members[member]
		m.Backups[coordinate], m.Positions[rank] = rank, Position{coordinate, replicas}
		spares--
	}
	has := make([]int, n)
	for i, r := range m.Members {
		has[i] = current[r]
	}
	var free []int
	for _, i := range a.bestPlaced(has) {
		switch c := has[i]; {
		case c != None && a.needs[c] > 0:
			a.give(i, c)
		case c != None && spares > 0 && m.Backups[c] == None:
			makeSpare(i, c)
		default:
			free = append(free, i)
		}
	}
	slices.SortFunc(free, func(i, j int) int { return cmp.Or(a.hosts[i]-a.hosts[j], i-j) })
	for _, i := range a.fill(free) {
		makeSpare(i, slices.Index(m.Backups, None))
	}
	m.Replicas = a.replicas(replicas)
	for replica, ranks := range m.Replicas {
		for c, i := range ranks {
			ranks[c] = m.Members[i]
			m.Positions[ranks[c]] = Position{c, replica}
		}
	}
}

// countByHost counts, by host and coordinate, the members that have the given coordinates.
func (a *arranger) countByHost(coordinates []int) [][]int {
	counts := make([][]int, slices.Max(a.hosts)+1)
	for h := range counts {
		counts[h] = make([]int, len(a.needs))
	}
	for i, c := range coordinates {
		if c != None {
			counts[a.hosts[i]][c]++
		}
	}
	return counts
}

// stage returns the entries of byCoordinate for the tensor-parallel group of coordinate c.
func (a *arranger) stage(byCoordinate []int, c int) []int {
	return byCoordinate[c-c%a.parts:][:a.parts]
}

func (a *arranger) give(member, c int) {
	a.coordinate[member] = c
	a.needs[c]--
	a.onHost[a.hosts[member]][c]++
}

// bestPlaced sorts the members by how much of their current tensor-parallel group is on their host, most first.
func (a *arranger) bestPlaced(current []int) []int {
	all, before := a.countByHost(current), a.countByHost(nil)
	members, local := make([]int, len(current)), make([]int, len(current))
	for i, c := range current {
		members[i] = i
		if c == None {
			continue
		}
		for _, n := range a.stage(all[a.hosts[i]], c) {
			if n > before[a.hosts[i]][c] {
				local[i]++
			}
		}
		before[a.hosts[i]][c]++
	}
	slices.SortStableFunc(members, func(i, j int) int { return local[j] - local[i] })
	return members
}

// fill gives the vacant coordinates to the members in free, which are sorted by host, and returns the members left
// over. A member preferably joins an incomplete tensor-parallel group on its host. Failing that, it starts a new
// group that fits on its host. As a last resort, it takes any vacant coordinate.
func (a *arranger) fill(free []int) []int {
	for pass := range 3 {
		var left []int
		for at, i := range free {
			c := a.completing(a.hosts[i])
			if last := at + a.parts - 1; c == None && pass > 0 && last < len(free) && a.hosts[free[last]] == a.hosts[i] {
				c = a.opening(a.hosts[i])
			}
			if c == None && pass == 2 {
				c = slices.IndexFunc(a.needs, func(n int) bool { return n > 0 })
			}
			if c == None {
				left = append(left, i)
			} else {
				a.give(i, c)
			}
		}
		free = left
	}
	return free
}

// completing returns a vacant coordinate that helps to complete a tensor-parallel group on the host, or None.
func (a *arranger) completing(host int) int {
	for c, n := range a.onHost[host] {
		if a.needs[c] > 0 && n < slices.Max(a.stage(a.onHost[host], c)) {
			return c
		}
	}
	return None
}

// opening returns the first coordinate of a stage whose coordinates are all vacant, so that a new tensor-parallel
// group can start on the host, or None. It prefers a stage that is not on the host yet, so that data-parallel peers
// do not fail together.
func (a *arranger) opening(host int) int {
	best, here := None, a.onHost[host]
	for c := 0; c < len(a.needs); c += a.parts {
		if slices.Min(a.stage(a.needs, c)) > 0 && (best == None || cmp.Or(here[c]-here[best], a.needs[best]-a.needs[c]) < 0) {
			best = c
		}
	}
	return best
}

// replicas groups the members into n replicas. In each stage, members whose tensor-parallel group is on one host
// come first.
func (a *arranger) replicas(n int) [][]int {
	byCoordinate, spansHosts := make([][]int, len(a.needs)), make([]int, len(a.coordinate))
	before := a.countByHost(nil)
	for i, c := range a.coordinate {
		if c == None {
			continue
		}
		byCoordinate[c] = append(byCoordinate[c], i)
		h := a.hosts[i]
		before[h][c]++
		if before[h][c] > slices.Min(a.stage(a.onHost[h], c)) {
			spansHosts[i] = 1
		}
	}
	replicas := make([][]int, n)
	for _, peers := range byCoordinate {
		slices.SortStableFunc(peers, func(i, j int) int { return cmp.Or(spansHosts[i]-spansHosts[j], a.hosts[i]-a.hosts[j]) })
		for replica, i := range peers {
			replicas[replica] = append(replicas[replica], i)
		}
	}
	return replicas
}
