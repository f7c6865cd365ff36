package graph

import "slices"

// features returns the positions of the inputs that the outputs are computed from.
func (n Net) features() []int {
	used := ancestors(n.Outputs)
	positions := []int{}
	for i, in := range n.Inputs {
		if slices.Contains(used, in) {
			positions = append(positions, i)
		}
	}
	return positions
}
