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

// ReplicaKey returns the key for the replicated tensors at a coordinate (a pipeline stage and tensor-parallel
// shard). These are the buffers and the unsharded parameters, which all of the coordinate's data-parallel peers
// hold.
func ReplicaKey(coordinate int) Key { return Key{coordinate, None, 0, 1} }

// ParamKey returns the key for one sharded parameter of the model at a coordinate (a pipeline stage and
// tensor-parallel shard).
func ParamKey(coordinate, param int) Key { return Key{coordinate, param, 0, 1} }

// RowKey returns the key for one range of rows of an embedding table. The table is divided evenly into slots
// ranges, and slot is the index of the wanted one. The range may be empty.
func (l *Layout) RowKey(table, slot, slots int) Key {
	from, to := cut.Share(l.Tables[table].Rows, slot, slots)
	return Key{None, table, from, to}
}

// IsRows reports whether k identifies a range of rows of a row-sharded embedding table.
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

// Assign decides which ranks of the mesh m must hold each shard of the training state. Wherever there are enough
// ranks, each shard gets at least two holders, on different hosts if possible. The argument has lists the shards
// that each rank holds now. Ranks keep the embedding table rows that they already own, if the number of ranks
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

// assignModule chooses the holders of the tensors at coordinate c (a pipeline stage and tensor-parallel shard).
// Each data-parallel peer owns a consecutive range of the sharded parameters, and the ranges have about equal
// sizes.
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

// assignRows divides each embedding table into one range of rows (slot) per rank of the mesh, and chooses the
// holders of each range.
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

// slotOwners returns the rank that owns each range of rows (slot) of the embedding tables. If possible, a rank
// keeps the range that it owns now, which is the first one listed for it in the argument has.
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
