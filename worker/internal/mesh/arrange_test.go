package mesh

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func ranksUpTo(n int) (ranks []int) {
	for r := range n {
		ranks = append(ranks, r)
	}
	return ranks
}

func arranged(parts, stages int, current, hosts []int, secondCopy bool) *Mesh {
	return Arrange(Shape{Stages: stages, Parts: parts}, ranksUpTo(len(hosts)), current, hosts, secondCopy)
}

func TestPartners(t *testing.T) {
	for _, x := range []struct{ hosts, want []int }{
		{[]int{0}, []int{0}},
		{[]int{0, 0}, []int{1, 0}},
		{[]int{0, 1}, []int{1, 0}},
		{[]int{0, 0, 0}, []int{1, 2, 0}},
		{[]int{0, 0, 1, 1, 2}, []int{2, 3, 4, 0, 1}},
		{[]int{0, 1, 0, 1}, []int{1, 0, 3, 2}},
	} {
		if got := partners(x.hosts); !slices.Equal(got, x.want) {
			t.Errorf("ranks on hosts %v have the partners %v, want %v", x.hosts, got, x.want)
		}
	}
}

func TestArrange(t *testing.T) {
	const n = None
	for _, x := range []struct {
		name          string
		parts, stages int
		holds, hosts  []int
		second        bool
		ranks         [][]int
		backups       []int
	}{
		{"a replica a host", 2, 2, []int{n, n, n, n, n, n, n, n}, []int{0, 1, 0, 1, 0, 1, 0, 1}, false, [][]int{{0, 2, 4, 6}, {1, 3, 5, 7}}, []int{n, n, n, n}},
		{"the newcomer is the last rank", 2, 1, []int{1, 0, 1, n}, []int{0, 1, 1, 0}, false, [][]int{{3, 0}, {1, 2}}, []int{n, n}},
		{"newcomers complete their hosts", 2, 1, []int{0, 1, n, n}, []int{0, 1, 1, 0}, false, [][]int{{0, 3}, {2, 1}}, []int{n, n}},
		{"the one without its partner is the spare", 2, 1, []int{1, 0, 1}, []int{0, 1, 1}, false, [][]int{{1, 2}}, []int{n, 0}},
		{"a peer takes another coordinate", 2, 1, []int{0, 0, 0, 1}, []int{0, 0, 0, 0}, false, [][]int{{0, 2}, {1, 3}}, []int{n, n}},
		{"second copies on other hosts", 2, 2, []int{0, 1, 2, 3}, []int{0, 0, 1, 1}, true, [][]int{{0, 1, 2, 3}}, []int{2, 3, 0, 1}},
		{"a spare is a second copy", 1, 2, []int{0, 1, n}, []int{0, 0, 0}, true, [][]int{{0, 1}}, []int{2, 0}},
	} {
		d := arranged(x.parts, x.stages, x.holds, x.hosts, x.second)
		if !reflect.DeepEqual(d.Replicas, x.ranks) || !slices.Equal(d.Backups, x.backups) {
			t.Errorf("%s: replicas %v with the backups %v, want %v and %v", x.name, d.Replicas, d.Backups, x.ranks, x.backups)
		}
	}
}

// TestArrangeAnyRanks arranges ranks for random inputs. Each rank must get exactly one position, and no more ranks may
// change their coordinate than necessary.
func TestArrangeAnyRanks(t *testing.T) {
	r := rand.New(rand.NewPCG(27, 1))
	for range 2000 {
		parts, stages := 1+r.IntN(3), 2+r.IntN(2)
		coordinates := parts * stages
		holds := make([]int, coordinates+r.IntN(3*coordinates))
		hosts, held := make([]int, len(holds)), make([]int, coordinates)
		for i := range holds {
			if holds[i], hosts[i] = r.IntN(coordinates+1)-1, r.IntN(3); holds[i] != None {
				held[holds[i]]++
			}
		}
		d := arranged(parts, stages, holds, hosts, true)
		replicas, spares := len(holds)/coordinates, len(holds)%coordinates
		var placed []int
		kept, most, beyond := 0, 0, 0
		for coordinate := range coordinates {
			peers := d.Peers(coordinate)
			if b := d.Backups[coordinate]; b != None && d.Spare(b) {
				peers = append(peers, b)
			}
			for replica, rank := range peers {
				if d.Positions[rank] != (Position{coordinate, replica}) {
					t.Fatalf("%v on %v: rank %d is peer %d of coordinate %d, and has the position %v", holds, hosts, rank, replica, coordinate, d.Positions[rank])
				}
				if holds[rank] == coordinate {
					kept++
				}
			}
			if len(peers) == 1 && (d.Backups[coordinate] == None || d.Backups[coordinate] == peers[0]) {
				t.Fatalf("%v on %v: coordinate %d is on rank %d alone", holds, hosts, coordinate, peers[0])
			}
			placed, most, beyond = append(placed, peers...), most+min(held[coordinate], replicas), beyond+min(max(held[coordinate]-replicas, 0), 1)
		}
		slices.Sort(placed)
		if len(slices.Compact(placed)) != len(holds) || kept != most+min(beyond, spares) {
			t.Fatalf("%v on %v: %+v keeps %d coordinates, want %d, and a place for each rank", holds, hosts, d, kept, most+min(beyond, spares))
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
		d := arranged(parts, stages, slices.Repeat([]int{None}, len(hosts)), hosts, false)
		for _, ranks := range d.Replicas {
			for coordinate, rank := range ranks {
				if hosts[rank] != hosts[ranks[coordinate-coordinate%parts]] {
					t.Fatalf("%d parts on the hosts %v: a stage of %v is on several", parts, hosts, ranks)
				}
			}
		}
	}
}
