package model

// DescribeOutput returns the number of output values per row, and the indices of the inputs that the outputs depend
// on. Validation uses it to distinguish targets from features.
func (m *Model) DescribeOutput() (width int, inputs []int) {
	b := m.activeOrSelf().batch
	width = 1
	for _, n := range b.Shape[min(1, len(b.Shape)):] {
		width *= n
	}
	if b.Features == nil {
		return width, []int{0}
	}
	return width, b.Features
}
