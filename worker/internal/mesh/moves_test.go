package mesh

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// randomLayout returns a model with up to 12 parameters per coordinate and up to 2 tables.
func randomLayout(r *rand.Rand) *Layout {
	s := Settings{Shape{1 + r.IntN(2), 1 + r.IntN(2)}, []Rule{Replicate, ShardOptimizer, ShardParameters}[r.IntN(3)], true}
	modules := make([]Module, s.Size())
	for c := range modules {
		n := 1 + r.IntN(12)
		modules[c] = Module{Params: n, Order: r.Perm(n)}
		for i := range n {
			modules[c].Tensors = append(modules[c].Tensors, Tensor{Name: fmt.Sprint(c/s.Parts, ".", i), Len: 1 + r.IntN(1000), Split: r.IntN(2) == 0})
		}
	}
	var tables []Table
	for range r.IntN(3) {
		tables = append(tables, Table{Rows: 1 + r.IntN(40)})
	}
	l, _ := Place(s, modules, tables) // no tensor is sparse
	return l
}

func randomMesh(r *rand.Rand, l *Layout, ranks int) *Mesh {
	hosts := make([]int, ranks)
	for i := range hosts {
		hosts[i] = r.IntN(4)
	}
	return Arrange(l.Shape, ranksUpTo(ranks), slices.Repeat([]int{None}, ranks), hosts, l.SecondCopy)
}

func inventoryOf(a *Assignment, ranks int) Inventory {
	has := make(Inventory, ranks)
	for r := range has {
		has[r] = a.Of(r)
	}
	return has
}

// Each shard has two holders, on different hosts if its peers allow that, and the peers own about equal shares.
func TestAssign(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		l := randomLayout(r)
		m := randomMesh(r, l, max(l.Size(), 2)+r.IntN(10))
		a := Assign(m, l, make(Inventory, len(m.Hosts)))
		for _, s := range a.Shards {
			among := m.Members
			if !s.IsRows() {
				among = m.Peers(s.Coordinate)
			}
			host := m.Hosts[s.Holders[0]]
			mates := len(slices.DeleteFunc(m.hostsOf(among), func(h int) bool { return h != host }))
			switch {
			case len(s.Holders) < 2 || s.Holders[0] == s.Holders[1] || len(s.Holders) > 2 && !s.IsReplica():
				t.Fatalf("%+v on %+v: want two holders", s, m)
			case !s.IsReplica() && 2*mates <= len(among) && m.Hosts[s.Holders[1]] == host:
				t.Fatalf("%+v on %+v: both copies are on one host", s, m)
			}
		}
		for c, module := range l.Modules {
			owned, total, largest, last := make([]int, len(m.Replicas)), 0, 0, 0
			for _, i := range module.sharded() {
				owner, n := a.Owners[c][i], module.Tensors[i].Len
				if owner < last {
					t.Fatalf("the owners %v decrease in the order %v", a.Owners[c], module.Order)
				}
				owned[owner] += n
				total, largest, last = total+n, max(largest, n), owner
			}
			if got := slices.Max(owned); got > total/len(owned)+largest+1 {
				t.Fatalf("one of %d peers owns %d of %d elements, and the largest parameter has %d", len(owned), got, total, largest)
			}
		}
	}
}

// After the loss of any rank and any resize, the moves give each rank exactly what it lacks, from ranks that have it.
func TestMovesCompleteEveryShard(t *testing.T) {
	type element struct {
		rank int
		key  Key
		row  int
	}
	r := rand.New(rand.NewPCG(2, 1))
	for range 1000 {
		l := randomLayout(r)
		before := max(l.Size(), 2) + r.IntN(8)
		has := inventoryOf(Assign(randomMesh(r, l, before), l, make(Inventory, before)), before)
		has[r.IntN(before)] = nil
		after := before + r.IntN(4)
		has = append(has, make(Inventory, after-before)...)
		want := Assign(randomMesh(r, l, after), l, has)
		moves, lost := Moves(has, want.Shards)
		if lost != nil {
			t.Fatalf("%v were lost with one rank", lost)
		}
		received := map[element]int{}
		for _, m := range moves {
			for _, s := range m.Spans {
				if !slices.Contains(has[m.From], s.Source) || s.From < s.Source.From || s.To > s.Source.To || s.Source.whole() != s.Target.whole() {
					t.Fatalf("rank %d sends %+v, and has %v", m.From, s, has[m.From])
				}
				for _, to := range m.To {
					for row := s.From; row < s.To; row++ {
						received[element{to, s.Target, row}]++
					}
				}
			}
		}
		for _, s := range want.Shards {
			for _, rank := range s.Holders {
				for row := s.From; row < s.To && !slices.Contains(has[rank], s.Key); row++ {
					if e := (element{rank, s.Key, row}); received[e] != 1 {
						t.Fatalf("%+v arrives %d times", e, received[e])
					}
					delete(received, element{rank, s.Key, row})
				}
			}
		}
		if len(received) > 0 {
			t.Fatalf("needless transfers: %v", received)
		}
	}
}

func TestMovesReportLostShards(t *testing.T) {
	rows := func(from, to int) Key { return Key{None, 0, from, to} }
	has := Inventory{{ReplicaKey(0), rows(0, 4)}, {rows(5, 9)}}
	want := []Shard{{ReplicaKey(0), []int{0, 1}}, {ParamKey(0, 3), []int{0}}, {rows(0, 3), []int{1}}, {rows(3, 9), []int{0}}}
	if _, lost := Moves(has, want); !slices.Equal(lost, []Key{ParamKey(0, 3), rows(3, 9)}) {
		t.Errorf("lost %v, want the parameter and the rows that include row 4", lost)
	}
}

// In a chain of moves from each rank to the next, every other move can run at once.
func TestMovesOverlap(t *testing.T) {
	var has Inventory
	var want []Shard
	for r := range 5 {
		has, want = append(has, []Key{ParamKey(0, r)}), append(want, Shard{ParamKey(0, r), []int{min(r+1, 4)}})
	}
	var senders []int
	moves, _ := Moves(has, want)
	for _, m := range moves {
		senders = append(senders, m.From)
	}
	if want := []int{0, 2, 1, 3}; !slices.Equal(senders, want) {
		t.Errorf("the senders are %v, want %v", senders, want)
	}
}

// A replacement is the last rank, so the others are renumbered. They must keep the rows that they own.
func TestRanksKeepTheirRows(t *testing.T) {
	l, _ := Place(Settings{Shape: Shape{1, 1}}, []Module{{}}, []Table{{Rows: 2}, {Rows: 100}})
	m := Arrange(l.Shape, ranksUpTo(4), make([]int, 4), make([]int, 4), false)
	has := append(inventoryOf(Assign(m, l, make(Inventory, 4)), 4)[1:], nil)
	if got, want := Assign(m, l, has).Slots, [][]int{{1, 3}, {2, 0}, {3, 1}, {0, 2}}; !reflect.DeepEqual(got, want) {
		t.Errorf("the ranks have the slots %v, want %v", got, want)
	}
}

func TestPlace(t *testing.T) {
	module := func(tensors ...Tensor) Module { return Module{Tensors: tensors, Params: len(tensors) - 1} }
	stage := func(n string) Module {
		return module(Tensor{Name: "tied", Split: true}, Tensor{Name: "split" + n, Split: true}, Tensor{Name: "norm" + n},
			Tensor{Name: "table" + n, Sparse: true}, Tensor{Name: "buffer" + n})
	}
	s := Settings{Shape: Shape{2, 2}, Rule: ShardParameters}
	l, err := Place(s, []Module{stage("0"), stage("0"), stage("1"), stage("1")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []Placement{{ShardOptimizer, []int{0, 1}}, {ShardParameters, []int{1}}, {ShardOptimizer, []int{1}}, {Replicate, []int{1}}, {Replicate, []int{1}}}
	for i, x := range l.Modules[3].Tensors {
		if !reflect.DeepEqual(x.Placement, want[i]) {
			t.Errorf("%s is placed as %v, want %v", x.Name, x.Placement, want[i])
		}
	}
	if _, err := Place(s, []Module{stage(""), stage(""), stage(""), stage("")}, nil); err == nil || !strings.Contains(err.Error(), "Sparse table table") {
		t.Errorf("a sparse table in two stages: %v", err)
	}
}

func TestIntervals(t *testing.T) {
	module := Module{Tensors: make([]Tensor, 3), Params: 3, Order: []int{2, 1, 0}}
	l, _ := Place(Settings{Shape: Shape{1, 1}, Rule: ShardParameters}, []Module{module}, []Table{{Rows: 8}})
	got := l.Intervals([]Key{ReplicaKey(0), l.RowKey(0, 3, 4), ParamKey(0, 1), ParamKey(0, 2)})
	if want := []Interval{{0, 0.5}, {0.9375, 1}}; !slices.Equal(got, want) {
		t.Errorf("parameters and rows: %v, want %v", got, want)
	}
	l, _ = Place(Settings{Shape: Shape{4, 1}}, make([]Module, 4), nil)
	if got, want := l.Intervals([]Key{ReplicaKey(2), ReplicaKey(0)}), []Interval{{0, 0.25}, {0.5, 0.75}}; !slices.Equal(got, want) {
		t.Errorf("a stage and a backup: %v, want %v", got, want)
	}
}
