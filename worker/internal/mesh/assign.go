package mesh

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A Key identifies a shard: a part of the training state that has its own optimizer and is stored as a unit. There
// are three kinds, which ReplicaKey, ParamKey and RowKey return.
type Key struct {
	Coordinate int // None for rows of a table
	Index      int // of the parameter or the table; None for a coordinate's replicated tensors
	From, To   int // the rows of a table; 0 and 1 for the other kinds
}

// ReplicaKey identifies the tensors that all data-parallel peers of a coordinate hold: the parameters that are not
// sharded, and the buffers.
func ReplicaKey(coordinate int) Key { return Key{coordinate, None, 0, 1} }

// ParamKey identifies one sharded parameter of a coordinate.
func ParamKey(coordinate, param int) Key { return Key{coordinate, param, 0, 1} }

// RowKey identifies one slot of a table whose rows are divided into the given number of slots. It may have no rows.
func (l *Layout) RowKey(table, slot, slots int) Key {
	from, to := cut.Share(l.Tables[table].Rows, slot, slots)
	return Key{None, table, from, to}
}

// IsRows reports whether k identifies rows of a table.
func (k Key) IsRows() bool { return k.Coordinate == None }

// IsReplica reports whether k identifies the replicated tensors of a coordinate.
func (k Key) IsReplica() bool { return k.Index == None }

// An Inventory lists, by rank, the shards that each rank holds.
type Inventory [][]Key

// A Shard is a part of the state, and the ranks that must hold it.
type Shard struct {
	Key
	Holders []int // the first is the owner, which sends the weights to ranks that need them
}

// An Assignment says which ranks hold which shards.
type Assignment struct {
	Shards []Shard
	// Owners gives, by coordinate and parameter, the replica that owns a sharded parameter. Owners never decrease
	// in the order of the backward pass.
	Owners [][]int
	// Slots gives, by rank, the slots of the tables that the rank holds. It owns the first and backs up the second.
	Slots [][]int
}

// Of returns the shards that a rank must hold. Those that it owns come first.
func (a *Assignment) Of(rank int) []Key {
	var owned, others []Key
	for _, s := range a.Shards {
		switch at := slices.Index(s.Holders, rank); {
		case at == 0:
			owned = append(owned, s.Key)
		case at > 0:
			others = append(others, s.Key)
		}
	}
	return append(owned, others...)
}

// Assign distributes the state over a mesh. Wherever there are enough ranks, each shard gets at least two holders,
// on different hosts if possible. Ranks keep the table rows that they own according to has, if the number of ranks
// allows it.
func Assign(m *Mesh, l *Layout, has Inventory) *Assignment {
	a := &Assignment{Owners: make([][]int, m.Size())}
	for c := range m.Size() {
		module := &l.Modules[c]
		if module.HasMatrices() { // all tensor-parallel shards of a matrix need their owner in the same replica
			module = &l.Modules[c-c%m.Parts]
		}
		a.assignModule(m, c, module)
	}
	if len(l.Tables) > 0 {
		a.assignRows(m, l, has)
	}
	return a
}

// assignModule assigns the shards of one coordinate. Each peer owns consecutive parameters of about equal size.
func (a *Assignment) assignModule(m *Mesh, c int, module *Module) {
	peers, backup := m.Peers(c), m.Backups[c]
	all := slices.Clone(peers)
	if backup != None {
		all = append(all, backup)
	}
	a.Shards = append(a.Shards, Shard{ReplicaKey(c), all})

	params, total := module.sharded(), 0
	for _, i := range params {
		total += module.Tensors[i].Len
	}
	a.Owners[c] = make([]int, module.Params)
	partner, before := partners(m.hostsOf(peers)), 0
	for _, i := range params {
		n := module.Tensors[i].Len
		owner := min((before+n/2)*len(peers)/max(total, 1), len(peers)-1)
		holders := all
		if len(peers) > 1 {
			holders = []int{peers[owner], peers[partner[owner]]}
		}
		a.Owners[c][i], a.Shards = owner, append(a.Shards, Shard{ParamKey(c, i), holders})
		before += n
	}
}

// assignRows divides each table into one slot per member of the mesh.
func (a *Assignment) assignRows(m *Mesh, l *Layout, has Inventory) {
	n := len(m.Members)
	owners := l.slotOwners(m.Members, has)
	a.Slots = make([][]int, len(m.Hosts))
	for slot, r := range owners {
		a.Slots[r] = []int{slot}
	}
	for slot, partner := range partners(m.hostsOf(owners)) {
		holders := []int{owners[slot], owners[partner]}[:RowCopies(n, l.SecondCopy)]
		for _, r := range holders[1:] {
			a.Slots[r] = append(a.Slots[r], slot)
		}
		for table := range l.Tables {
			if k := l.RowKey(table, slot, n); k.From < k.To {
				a.Shards = append(a.Shards, Shard{k, holders})
			}
		}
	}
}

// slotOwners returns the rank that owns each slot of the tables. A member keeps the slot that it has, which it
// lists first in its inventory.
func (l *Layout) slotOwners(members []int, has Inventory) []int {
	largest := slices.Index(l.Tables, slices.MaxFunc(l.Tables, func(a, b Table) int { return cmp.Compare(a.Rows, b.Rows) }))
	slots := map[Key]int{}
	for slot := range members {
		slots[l.RowKey(largest, slot, len(members))] = slot
	}
	owners := slices.Repeat([]int{None}, len(members))
	var others []int
	for _, r := range members {
		slot, keeps := 0, false
		if at := slices.IndexFunc(has[r], func(k Key) bool { return k.IsRows() && k.Index == largest }); at >= 0 {
			slot, keeps = slots[has[r][at]]
		}
		if keeps && owners[slot] == None {
			owners[slot] = r
		} else {
			others = append(others, r)
		}
	}
	for slot, r := range owners {
		if r == None {
			owners[slot], others = others[0], others[1:]
		}
	}
	return owners
}
