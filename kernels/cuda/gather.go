package cuda

// A Table describes a tensor of Outer × Size × Inner elements that is indexed along its middle axis. An embedding
// table is Table{1, rows, n}.
type Table struct{ Outer, Size, Inner int }

// Gather copies the slices of x at the count indices in places. dst is Outer × count × Inner.
func Gather(s *Stream, dst, x, places Pointer, count int, t Table) error {
	n := t.Outer * count * t.Inner
	return s.launch("gather", s.over(n), at(dst), at(x), at(places), size(n), size(count), size(t.Size), size(t.Inner), s.device.report())
}

// Scatter computes the gradient of Gather. It zeroes dst and adds each slice of g, which is Outer × count × Inner,
// at its index. Indices may repeat. Slices are added in the order of places.
func Scatter(s *Stream, dst, g, places Pointer, count int, t Table) error {
	if err := s.Fill(dst, 0, t.Outer*t.Size*t.Inner); err != nil {
		return err
	}
	return s.launch("scatter", grid{count, t.Outer, 1, 256}, at(dst), at(g), at(places), size(count), size(t.Size), size(t.Inner), s.device.report())
}
