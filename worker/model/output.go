package model

// DescribeOutput returns the number of output values per row, and the positions of the inputs that they
// are computed from. A validation uses it to tell targets from features.
func (m *Model) DescribeOutput() (width int, inputs []int) {
	b := m.shown().batch
	width = 1
	for _, n := range b.Shape[min(1, len(b.Shape)):] {
		width *= n
	}
	if b.Features == nil {
		return width, []int{0}
	}
	return width, b.Features
}
