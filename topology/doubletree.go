package topology

// complement is the second tree of a double binary tree. Its leaves are the inner nodes of inorder. It is the
// mirror image of inorder for even n, and inorder shifted by one for odd n (Sanders, Speck and Träff, Two-tree
// algorithms for full bandwidth broadcast, reduction and scan, Parallel Computing 35, 2009, §3). In a single tree,
// a leaf uses only one direction of its link. With half of the data on each tree, both directions of every link are
// busy.
//
//	n = 6        3                     2
//	          ╱     ╲               ╱     ╲
//	         1       5             4       0
//	        ╱ ╲     ╱             ╱ ╲     ╱
//	       0   2   4             5   3   1
//
// The paper also colors the edges, so that a rank that can do only one transfer at a time never has a conflict
// between the trees. This implementation gives each tree its own tracks instead.
func complement(pos, n int) (int, []int) {
	there := func(p int) int { return (p + 1) % n }
	back := func(p int) int { return (p + n - 1) % n }
	if n%2 == 0 {
		there = func(p int) int { return n - 1 - p }
		back = there
	}
	parent, children := inorder(there(pos), n)
	if parent != None {
		parent = back(parent)
	}
	for i := range children {
		children[i] = back(children[i])
	}
	return parent, children
}

// DoubleTree is the double binary tree all-reduce, in which each of two trees carries half of the data. Its latency
// grows with log₂ n, so it suits large worlds.
func DoubleTree(w World, rank int) Plan { return DoubleTreeIn(1)(w, rank) }

// DoubleTreeIn returns a pipelined [DoubleTree] that splits each tree's data into the given number of segments.
func DoubleTreeIn(segments int) Algorithm {
	return func(w World, rank int) Plan {
		g := w.group(rank)
		p := Plan{Rank: rank, Size: w.Size(), Chunks: 2 * segments}
		p.Tracks = append(
			g.upAndDown(inorder, units(0, segments), 0),
			g.upAndDown(complement, units(segments, segments), 2)...)
		return p
	}
}
