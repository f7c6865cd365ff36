// Package ranktree arranges ranks in a tree, along which control messages reach all ranks although each rank talks
// to only a few.
package ranktree

const (
	// Flat is the largest number of ranks for which all ranks are children of rank 0.
	Flat = 16
	// fanOut is the number of children per rank in a larger tree. 10,240 ranks then have a depth of 7.
	fanOut = 4
)

// Of returns the parent and the children of a rank in the tree of size ranks. The root is rank 0, whose parent is -1.
// A parent is always lower than its children.
func Of(rank, size int) (parent int, children []int) {
	fan := fanOut
	if size <= Flat {
		fan = Flat
	}
	for child := rank*fan + 1; child <= rank*fan+fan && child < size; child++ {
		children = append(children, child)
	}
	if rank == 0 {
		return -1, children
	}
	return (rank - 1) / fan, children
}
