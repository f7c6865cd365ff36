package cuda

// A Table describes a tensor of Outer × Size × Inner elements that is indexed along its middle axis. An embedding
// table is Table{1, rows, n}.
type Table struct{ Outer, Size, Inner int }

// Gather selects slices of x along the middle axis of t, as in an embedding lookup. The argument places holds the
// indices, and count is their number. dst is Outer × count × Inner.
func Gather(s *Stream, dst, x, places Pointer, count int, t Table) error {
	return GatherShard(s, dst, x, places, count, t, Shard{Total: t.Size}, false)
}

// A Shard locates a tensor-parallel shard along the divided axis: it starts at index From of Total.
type Shard struct{ From, Total int }

// GatherShard is Gather, or GatherPacked if packed is set, for a shard t of a table. The indices refer to the full
// table, and those of other shards give zeros.
func GatherShard(s *Stream, dst, x, places Pointer, count int, t Table, of Shard, packed bool) error {
	kernel, n := "gather", t.Outer*count*t.Inner
	if packed {
		kernel = "gatherPacked"
	}
	return s.launch(kernel, s.over(n), at(dst), at(x), at(places), size(n), size(count),
		size(of.Total), size(of.From), size(t.Size), size(t.Inner), s.device.report())
}

// Scatter computes the gradient of Gather. It zeroes dst and then adds each slice of g to the slice of dst that its
// index selects. g is Outer × count × Inner. Indices may repeat, and their slices are added in the order in which
// the indices occur.
func Scatter(s *Stream, dst, g, places Pointer, count int, t Table) error {
	return ScatterShard(s, dst, g, places, count, t, Shard{Total: t.Size})
}

// ScatterShard computes the gradient of GatherShard.
func ScatterShard(s *Stream, dst, g, places Pointer, count int, t Table, of Shard) error {
	if err := s.Fill(dst, 0, t.Outer*t.Size*t.Inner); err != nil {
		return err
	}
	return s.launch("scatter", grid{count, t.Outer, 1, 256}, at(dst), at(g), at(places), size(count),
		size(of.Total), size(of.From), size(t.Size), size(t.Inner), s.device.report())
}
