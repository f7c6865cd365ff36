package topology

// BroadcastFrom returns a binomial-tree broadcast from root. It takes ⌈log₂ n⌉ rounds and suits small messages.
func BroadcastFrom(root int) Algorithm { return broadcast(root, 1, binomial) }

// BroadcastChain returns a pipelined broadcast that passes segments from root along a chain of ranks, ordered by
// host. Every link carries the data once. It suits large messages and few ranks.
func BroadcastChain(root, segments int) Algorithm { return broadcast(root, segments, chain) }

// BroadcastDoubleTree returns a pipelined broadcast that sends half of root's data down each of two binary trees
// (Sanders, Speck and Träff 2009, §3).
func BroadcastDoubleTree(root, segments int) Algorithm {
	return broadcast(root, segments, withRoot(inorder), withRoot(complement))
}

// ReduceTo returns a binomial-tree reduction to root.
func ReduceTo(root int) Algorithm { return reduce(root, 1, binomial) }

// ReduceChain returns a pipelined reduction along a chain. It is [BroadcastChain] in reverse.
func ReduceChain(root, segments int) Algorithm { return reduce(root, segments, chain) }

// ReduceDoubleTree returns a pipelined reduction over two binary trees. It is [BroadcastDoubleTree] in reverse.
func ReduceDoubleTree(root, segments int) Algorithm {
	return reduce(root, segments, withRoot(inorder), withRoot(complement))
}

func broadcast(root, segments int, trees ...shape) Algorithm {
	return func(w World, rank int) Plan {
		g := groupOf(w.orderFrom(root), rank)
		p := Plan{Rank: rank, Size: w.Size(), Chunks: segments * len(trees)}
		for i, tree := range trees {
			p.Tracks = append(p.Tracks, g.down(tree, units(i*segments, segments), nil))
		}
		return p
	}
}

func reduce(root, segments int, trees ...shape) Algorithm {
	return func(w World, rank int) Plan {
		g := groupOf(w.orderFrom(root), rank)
		p := Plan{Rank: rank, Size: w.Size(), Chunks: segments * len(trees)}
		for i, tree := range trees {
			steps, _ := g.up(tree, units(i*segments, segments))
			p.Tracks = append(p.Tracks, steps)
		}
		return p
	}
}
