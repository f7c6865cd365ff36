package worker

import (
	"cmp"
	"slices"
)

// nobody is the placeholder for "no rank" and for "no role".
const nobody = -1

// A roleAssignment maps ranks to roles (mesh coordinates; see Role) for a generation. A role's number is stage ×
// tensor-parallel degree + shard index.
type roleAssignment struct {
	ranks   [][]int    // by replica and role
	byRank  []rankRole // by rank
	passive []int      // by role: the passive peer, a rank that applies updates without computing samples; or nobody
}

// A rankRole is a rank's role (mesh coordinate) and the index of its model replica. For a spare, which is in no
// replica, the index equals the number of replicas.
type rankRole struct{ role, replica int }

// peers returns the data-parallel peers for a role: the ranks whose model is at that mesh coordinate. A spare comes
// last.
func (d roleAssignment) peers(role int) (ranks []int) {
	for _, replica := range d.ranks {
		ranks = append(ranks, replica[role])
	}
	if r := d.passive[role]; r != nobody && d.byRank[r].role == role {
		ranks = append(ranks, r)
	}
	return ranks
}

// A roleAssigner holds the state of assignRoles while it assigns mesh coordinates (roles) to ranks.
type roleAssigner struct {
	parts int
	hosts []int   // by rank
	role  []int   // by rank: the role assigned so far
	needs []int   // by role: number of ranks still needed
	on    [][]int // by host and role: number of ranks assigned so far
}

// assignRoles gives each rank a role (a mesh coordinate). holds[r] is the role whose state rank r has, or nobody.
// hosts[r] is the host of rank r.
//
// Ranks keep their roles if possible, to minimize transfers. Other ranks get the missing roles, with each
// tensor-parallel group on one host if possible. Ranks left over after forming complete replicas are spares. If
// second is set, a role with only one rank is also backed up on an active rank of another role.
func assignRoles(parts, stages int, holds, hosts []int, second bool) roleAssignment {
	roles := parts * stages
	replicas, spares := len(holds)/roles, len(holds)%roles
	d := roleAssigner{parts, hosts, slices.Repeat([]int{nobody}, len(holds)), slices.Repeat([]int{replicas}, roles), countByHost(nil, hosts, roles)}
	out := roleAssignment{byRank: make([]rankRole, len(holds)), passive: slices.Repeat([]int{nobody}, roles)}
	retire := func(rank, role int) {
		out.passive[role], out.byRank[rank], spares = rank, rankRole{role, replicas}, spares-1
	}
	var free []int
	for _, r := range d.bestPlaced(holds) {
		switch role := holds[r]; {
		case role != nobody && d.needs[role] > 0:
			d.give(r, role)
		case role != nobody && spares > 0 && out.passive[role] == nobody:
			retire(r, role)
		default:
			free = append(free, r)
		}
	}
	slices.SortFunc(free, func(a, b int) int { return cmp.Or(hosts[a]-hosts[b], a-b) })
	for _, r := range d.fill(free) {
		retire(r, slices.Index(out.passive, nobody))
	}
	out.ranks = d.replicas(replicas)
	for replica, ranks := range out.ranks {
		for role, r := range ranks {
			out.byRank[r] = rankRole{role, replica}
		}
	}
	if second && replicas == 1 {
		out.pair(hosts)
	}
	return out
}

// countByHost counts the ranks per host and role.
func countByHost(role, hosts []int, roles int) [][]int {
	on := make([][]int, slices.Max(hosts)+1)
	for h := range on {
		on[h] = make([]int, roles)
	}
	for r, k := range role {
		if k != nobody {
			on[hosts[r]][k]++
		}
	}
	return on
}

// stage returns the entries of byRole for all roles in the same stage as role.
func (d *roleAssigner) stage(byRole []int, role int) []int {
	return byRole[role-role%d.parts:][:d.parts]
}

func (d *roleAssigner) give(rank, role int) {
	d.role[rank] = role
	d.needs[role]--
	d.on[d.hosts[rank]][role]++
}

// bestPlaced sorts the ranks by how much of their tensor-parallel group is on their host, most first.
func (d *roleAssigner) bestPlaced(holds []int) []int {
	all, before := countByHost(holds, d.hosts, len(d.needs)), countByHost(nil, d.hosts, len(d.needs))
	ranks, beside := make([]int, len(holds)), make([]int, len(holds))
	for r, role := range holds {
		ranks[r] = r
		if role == nobody {
			continue
		}
		for _, n := range d.stage(all[d.hosts[r]], role) {
			if n > before[d.hosts[r]][role] {
				beside[r]++
			}
		}
		before[d.hosts[r]][role]++
	}
	slices.SortStableFunc(ranks, func(a, b int) int { return beside[b] - beside[a] })
	return ranks
}

// fill assigns the vacant roles (mesh coordinates) to the ranks in free, which are sorted by host. It returns the
// ranks left over. A rank preferably joins an incomplete tensor-parallel group on its host. Failing that, it starts
// a new group that fits on its host. As a last resort, it takes any vacant role.
func (d *roleAssigner) fill(free []int) []int {
	for pass := range 3 {
		var left []int
		for i, r := range free {
			role := d.completing(d.hosts[r])
			if last := i + d.parts - 1; role == nobody && pass > 0 && last < len(free) && d.hosts[free[last]] == d.hosts[r] {
				role = d.opening(d.hosts[r])
			}
			if role == nobody && pass == 2 {
				role = slices.IndexFunc(d.needs, func(n int) bool { return n > 0 })
			}
			if role == nobody {
				left = append(left, r)
			} else {
				d.give(r, role)
			}
		}
		free = left
	}
	return free
}

// completing returns a role (mesh coordinate) that still needs a rank and would help to complete a tensor-parallel
// group on the host. It returns nobody if there is none.
func (d *roleAssigner) completing(host int) int {
	for role, n := range d.on[host] {
		if d.needs[role] > 0 && n < slices.Max(d.stage(d.on[host], role)) {
			return role
		}
	}
	return nobody
}

// opening returns the first role of a pipeline stage in which every role still needs a rank, so that a new
// tensor-parallel group can start on the host. It returns nobody if there is none. It prefers a stage that is not
// on the host yet, so that data-parallel peers do not fail together.
func (d *roleAssigner) opening(host int) int {
	best, on := nobody, d.on[host]
	for role := 0; role < len(d.needs); role += d.parts {
		if slices.Min(d.stage(d.needs, role)) > 0 && (best == nobody || cmp.Or(on[role]-on[best], d.needs[best]-d.needs[role]) < 0) {
			best = role
		}
	}
	return best
}

// replicas groups the ranks into replicas. In each stage, ranks whose tensor-parallel group is on one host come
// first.
func (d *roleAssigner) replicas(n int) [][]int {
	byRole, apart := make([][]int, len(d.needs)), make([]int, len(d.role))
	before := countByHost(nil, d.hosts, len(d.needs))
	for r, role := range d.role {
		if role == nobody {
			continue
		}
		byRole[role] = append(byRole[role], r)
		h := d.hosts[r]
		before[h][role]++
		if before[h][role] > slices.Min(d.stage(d.on[h], role)) {
			apart[r] = 1
		}
	}
	ranks := make([][]int, n)
	for _, dataPeers := range byRole {
		slices.SortStableFunc(dataPeers, func(a, b int) int { return cmp.Or(apart[a]-apart[b], d.hosts[a]-d.hosts[b]) })
		for replica, r := range dataPeers {
			ranks[replica] = append(ranks[replica], r)
		}
	}
	return ranks
}

// pair is for jobs with a single model replica. For each role (mesh coordinate) that no spare rank backs up, it
// chooses a backup rank, on another host if possible. It orders the hosts by the roles that they hold and not by
// rank, so that the choice stays the same if the ranks are renumbered.
func (d roleAssignment) pair(hosts []int) {
	ranks := d.ranks[0]
	numbers := make([]int, len(ranks))
	for role, r := range ranks {
		numbers[role] = slices.IndexFunc(ranks, func(o int) bool { return hosts[o] == hosts[r] })
	}
	for role, other := range backupRanks(numbers) {
		if d.passive[role] == nobody {
			d.passive[role] = ranks[other]
		}
	}
}
