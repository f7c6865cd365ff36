package cuda

// A Table describes a tensor of Outer × Size × Inner elements that is indexed along its middle axis. An embedding
// table is Table{1, rows, n}.
type Table struct{ Outer, Size, Inner int }

// Gather selects slices of x along the middle axis of t, as in an embedding lookup. The argument places holds the
// indices, and count is their number. dst is Outer × count × Inner.
func Gather(s *Stream, dst, x, places Pointer, count int, t Table) error {
	n := t.Outer * count * t.Inner
	return s.launch("gather", s.over(n), at(dst), at(x), at(places), size(n), size(count), size(t.Size), size(t.Inner), s.device.report())
}

// Scatter computes the gradient of Gather. It zeroes dst and then adds each slice of g to the slice of dst that its
// index selects. g is Outer × count × Inner. Indices may repeat, and their slices are added in the order in which
// the indices occur.
func Scatter(s *Stream, dst, g, places Pointer, count int, t Table) error {
	if err := s.Fill(dst, 0, t.Outer*t.Size*t.Inner); err != nil {
		return err
	}
	return s.launch("scatter", grid{count, t.Outer, 1, 256}, at(dst), at(g), at(places), size(count), size(t.Size), size(t.Inner), s.device.report())
}
