package worker

import (
	"cmp"
	"slices"
)

// nobody stands for no rank, and for no role.
const nobody = -1

// roster says which rank has which role in a generation. Roles are numbered stage × parts + part.
type roster struct {
	ranks   [][]int // by replica and role
	posts   []post  // by rank
	passive []int   // by role: the rank that takes no samples for it and applies its steps, or nobody
}

// post is a rank's place. A spare's replica is the number of replicas.
type post struct{ role, replica int }

// twins are the ranks whose model has a role, a spare last.
func (d roster) twins(role int) (ranks []int) {
	for _, replica := range d.ranks {
		ranks = append(ranks, replica[role])
	}
	if r := d.passive[role]; r != nobody && d.posts[r].role == role {
		ranks = append(ranks, r)
	}
	return ranks
}

// casting is roles that are being dealt to ranks.
type casting struct {
	parts int
	hosts []int   // by rank
	role  []int   // by rank, so far
	needs []int   // by role: ranks that it still lacks
	on    [][]int // by host and role: ranks so far
}

// dealRoles gives each rank a role. Holds is the role whose state each has, or nobody; hosts is each rank's host.
//
// Ranks keep what they hold where the replicas need it, so that the fewest bytes move. The others get what is
// missing, with the parts of a stage on one host where that is possible. Ranks beyond whole replicas are spares.
// With second, a role that would be on one rank only is on an active rank of another role too.
func dealRoles(parts, stages int, holds, hosts []int, second bool) roster {
	roles := parts * stages
	replicas, spares := len(holds)/roles, len(holds)%roles
	d := casting{parts, hosts, slices.Repeat([]int{nobody}, len(holds)), slices.Repeat([]int{replicas}, roles), countByHost(nil, hosts, roles)}
	out := roster{posts: make([]post, len(holds)), passive: slices.Repeat([]int{nobody}, roles)}
	retire := func(rank, role int) {
		out.passive[role], out.posts[rank], spares = rank, post{role, replicas}, spares-1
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
			out.posts[r] = post{role, replica}
		}
	}
	if second && replicas == 1 {
		out.pair(hosts)
	}
	return out
}

// countByHost is how many ranks of each host have each role.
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

// stage is the numbers, one a role, of all parts of a role's stage.
func (d *casting) stage(byRole []int, role int) []int { return byRole[role-role%d.parts:][:d.parts] }

func (d *casting) give(rank, role int) {
	d.role[rank] = role
	d.needs[role]--
	d.on[d.hosts[rank]][role]++
}

// bestPlaced lists all ranks, those first whose host holds the most of their stage for them.
func (d *casting) bestPlaced(holds []int) []int {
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

// fill gives the missing roles to free ranks, which are sorted by host, and returns those that are left.
// Ranks first complete the stages on their host, then begin those that it has room for, then take any.
func (d *casting) fill(free []int) []int {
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

// completing is a missing role whose stage a host has other parts of, or nobody.
func (d *casting) completing(host int) int {
	for role, n := range d.on[host] {
		if d.needs[role] > 0 && n < slices.Max(d.stage(d.on[host], role)) {
			return role
		}
	}
	return nobody
}

// opening is the first part of a stage of which all parts are missing, or nobody. It prefers a stage that
// the host lacks, so that twins are not lost together.
func (d *casting) opening(host int) int {
	best, on := nobody, d.on[host]
	for role := 0; role < len(d.needs); role += d.parts {
		if slices.Min(d.stage(d.needs, role)) > 0 && (best == nobody || cmp.Or(on[role]-on[best], d.needs[best]-d.needs[role]) < 0) {
			best = role
		}
	}
	return best
}

// replicas groups the ranks. In each stage, those come first whose host has all parts for them.
func (d *casting) replicas(n int) [][]int {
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
	for _, twins := range byRole {
		slices.SortStableFunc(twins, func(a, b int) int { return cmp.Or(apart[a]-apart[b], d.hosts[a]-d.hosts[b]) })
		for replica, r := range twins {
			ranks[replica] = append(ranks[replica], r)
		}
	}
	return ranks
}

// pair gives each role of a lone replica that has no spare to another rank too, on another host if it can.
// Hosts are numbered by role, so that the pairs outlast a change of the ranks' numbers.
func (d roster) pair(hosts []int) {
	ranks := d.ranks[0]
	numbers := make([]int, len(ranks))
	for role, r := range ranks {
		numbers[role] = slices.IndexFunc(ranks, func(o int) bool { return hosts[o] == hosts[r] })
	}
	for role, other := range counterparts(numbers) {
		if d.passive[role] == nobody {
			d.passive[role] = ranks[other]
		}
	}
}
