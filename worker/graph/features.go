package graph

import "slices"

// features returns the indices in n.Inputs of the inputs that n.Outputs is computed from, as opposed to targets.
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
