package worker

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestRosters(t *testing.T) {
	const n = nobody
	for _, x := range []struct {
		name          string
		parts, stages int
		holds, hosts  []int
		second        bool
		ranks         [][]int
		passive       []int
	}{
		{"a replica a host", 2, 2, []int{n, n, n, n, n, n, n, n}, []int{0, 1, 0, 1, 0, 1, 0, 1}, false, [][]int{{0, 2, 4, 6}, {1, 3, 5, 7}}, []int{n, n, n, n}},
		{"the newcomer is the last rank", 2, 1, []int{1, 0, 1, n}, []int{0, 1, 1, 0}, false, [][]int{{3, 0}, {1, 2}}, []int{n, n}},
		{"newcomers complete their hosts", 2, 1, []int{0, 1, n, n}, []int{0, 1, 1, 0}, false, [][]int{{0, 3}, {2, 1}}, []int{n, n}},
		{"the one without its partner is the spare", 2, 1, []int{1, 0, 1}, []int{0, 1, 1}, false, [][]int{{1, 2}}, []int{n, 0}},
		{"a twin takes another role", 2, 1, []int{0, 0, 0, 1}, []int{0, 0, 0, 0}, false, [][]int{{0, 2}, {1, 3}}, []int{n, n}},
		{"second copies on other hosts", 2, 2, []int{0, 1, 2, 3}, []int{0, 0, 1, 1}, true, [][]int{{0, 1, 2, 3}}, []int{2, 3, 0, 1}},
		{"a spare is a second copy", 1, 2, []int{0, 1, n}, []int{0, 0, 0}, true, [][]int{{0, 1}}, []int{2, 0}},
	} {
		d := assignRoles(x.parts, x.stages, x.holds, x.hosts, x.second)
		if !reflect.DeepEqual(d.ranks, x.ranks) || !slices.Equal(d.passive, x.passive) {
			t.Errorf("%s: replicas %v with the passive twins %v, want %v and %v", x.name, d.ranks, d.passive, x.ranks, x.passive)
		}
	}
}

// TestAnyRoster assigns roles for random inputs. Each rank must get exactly one position, and no more ranks may
// change their role than necessary.
func TestAnyRoster(t *testing.T) {
	r := rand.New(rand.NewPCG(27, 1))
	for range 2000 {
		parts, stages := 1+r.IntN(3), 2+r.IntN(2)
		roles := parts * stages
		holds := make([]int, roles+r.IntN(3*roles))
		hosts, held := make([]int, len(holds)), make([]int, roles)
		for i := range holds {
			if holds[i], hosts[i] = r.IntN(roles+1)-1, r.IntN(3); holds[i] != nobody {
				held[holds[i]]++
			}
		}
		d := assignRoles(parts, stages, holds, hosts, true)
		replicas, spares := len(holds)/roles, len(holds)%roles
		var placed []int
		kept, most, beyond := 0, 0, 0
		for role := range roles {
			twins := d.peers(role)
			for replica, rank := range twins {
				if d.byRank[rank] != (rankRole{role, replica}) {
					t.Fatalf("%v on %v: rank %d is twin %d of role %d, and has the post %v", holds, hosts, rank, replica, role, d.byRank[rank])
				}
				if holds[rank] == role {
					kept++
				}
			}
			if len(twins) == 1 && (d.passive[role] == nobody || d.passive[role] == twins[0]) {
				t.Fatalf("%v on %v: role %d is on rank %d alone", holds, hosts, role, twins[0])
			}
			placed, most, beyond = append(placed, twins...), most+min(held[role], replicas), beyond+min(max(held[role]-replicas, 0), 1)
		}
		slices.Sort(placed)
		if len(slices.Compact(placed)) != len(holds) || kept != most+min(beyond, spares) {
			t.Fatalf("%v on %v: %+v keeps %d roles, want %d, and a place for each rank", holds, hosts, d, kept, most+min(beyond, spares))
		}
	}
}

// TestPartsShareAHost checks that each tensor-parallel group is placed on one host if the hosts have room for whole
// groups, for any order of the ranks.
func TestPartsShareAHost(t *testing.T) {
	r := rand.New(rand.NewPCG(27, 2))
	for range 500 {
		parts, stages := 2+r.IntN(3), 1+r.IntN(3)
		var hosts []int
		for range stages * (1 + r.IntN(3)) {
			hosts = append(hosts, slices.Repeat([]int{r.IntN(4)}, parts)...)
		}
		r.Shuffle(len(hosts), reflect.Swapper(hosts))
		d := assignRoles(parts, stages, slices.Repeat([]int{nobody}, len(hosts)), hosts, false)
		for _, ranks := range d.ranks {
			for role, rank := range ranks {
				if hosts[rank] != hosts[ranks[role-role%parts]] {
					t.Fatalf("%d parts on the hosts %v: a stage of %v is on several", parts, hosts, ranks)
				}
			}
		}
	}
}
