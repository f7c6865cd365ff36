package topology

// A shape defines a tree over positions 0 … n−1. It returns the parent of pos, or None for the root, and the
// children of pos, largest subtree first.
type shape func(pos, n int) (parent int, children []int)

// inorder is the balanced binary tree whose in-order traversal is 0 … n−1. If positions are counted from 1, the
// lowest set bit gives a node's height, and odd positions are leaves.
//
//	       3                 Ranks of a host are next to each other, so
//	    ╱     ╲              most edges stay inside hosts.
//	  1         5
//	 ╱ ╲       ╱ ╲
//	0   2     4   6
func inorder(pos, n int) (int, []int) {
	i := pos + 1
	bit := i & -i
	parent := None
	for up, b := i, bit; b <= n; b *= 2 {
		if up = up&^b | 2*b; up <= n { // the first ancestor that exists
			parent = up - 1
			break
		}
	}
	var children []int
	if bit > 1 {
		children = append(children, i-bit/2-1)
	}
	for b := bit / 2; b > 0; b /= 2 { // the right child, or its first descendant that exists
		if i+b <= n {
			children = append(children, i+b-1)
			break
		}
	}
	return parent, children
}

// binomial is the binomial tree, in which the parent of position p is p with its lowest set bit cleared. All ranks
// that have the data forward it concurrently, so it reaches n ranks in ⌈log₂ n⌉ rounds.
func binomial(pos, n int) (int, []int) {
	parent, bit := None, 1
	if pos > 0 {
		parent = pos & (pos - 1)
		bit = pos & -pos
	} else {
		for bit < n {
			bit *= 2
		}
	}
	var children []int
	for bit /= 2; bit > 0; bit /= 2 {
		if pos+bit < n {
			children = append(children, pos+bit)
		}
	}
	return parent, children
}

// chain is the tree that consists of a single path.
func chain(pos, n int) (int, []int) {
	if pos+1 == n {
		return pos - 1, nil // the parent is None if n is 1
	}
	return pos - 1, []int{pos + 1}
}

// withRoot extends tree s with a new root at position 0. The new root's only child is the root of s, which covers
// the other positions.
func withRoot(s shape) shape {
	return func(pos, n int) (int, []int) {
		if pos == 0 {
			for p := range n - 1 {
				if parent, _ := s(p, n-1); parent == None {
					return None, []int{p + 1}
				}
			}
			return None, nil
		}
		parent, children := s(pos-1, n-1)
		for i := range children {
			children[i]++
		}
		return parent + 1, children // None becomes 0
	}
}

// Tree is an all-reduce that reduces up a binary tree and broadcasts back down. It suits the smallest messages.
func Tree(w World, rank int) Plan { return TreeIn(1)(w, rank) }

// TreeIn returns a pipelined [Tree] that splits the data into segments. The reduction and the broadcast run
// concurrently on separate tracks.
func TreeIn(segments int) Algorithm {
	return func(w World, rank int) Plan {
		p := Plan{Rank: rank, Size: w.Size(), Chunks: segments}
		g := w.group(rank)
		p.Tracks = g.upAndDown(inorder, units(0, segments), 0)
		return p
	}
}

// upAndDown returns this rank's steps for an all-reduce over tree s, as two tracks. The first reduces the data to
// the root, and the second broadcasts each segment once it has been reduced. The argument track is the index that
// the first of the two will have in the plan.
func (g group) upAndDown(s shape, segments blocks, track int) [][]Step {
	up, done := g.up(s, segments)
	after := make([][]Ref, segments.size())
	if len(up) > 0 {
		for i := range after {
			after[i] = []Ref{{track, done[i]}}
		}
	}
	return [][]Step{up, g.down(s, segments, after)}
}

// up returns the steps that reduce segments toward the root. A rank sends the previous segment to its parent while
// it receives the next one from a child. done[i] is this rank's last step for segment i.
func (g group) up(s shape, segments blocks) (steps []Step, done []int) {
	parent, children := s(g.me, g.size())
	done = make([]int, segments.size())
	steps = make([]Step, 0, segments.size()*max(1, len(children))+1)
	for i := range segments.size() {
		segment := segments.at(i)
		for c := len(children) - 1; c >= 0; c-- { // the smallest subtree is ready first
			step := recv(g.ranks[children[c]], segment, true)
			if c == len(children)-1 && i > 0 && parent != None {
				step.SendTo, step.Send = g.ranks[parent], segments.at(i-1)
				done[i-1] = len(steps)
			}
			steps = append(steps, step)
		}
		if parent == None {
			done[i] = len(steps) - 1
		} else if len(children) == 0 || i == segments.size()-1 {
			done[i] = len(steps)
			steps = append(steps, send(g.ranks[parent], segment))
		}
	}
	return steps, done
}

// down returns this rank's steps for broadcasting the data from the root of tree s, segment by segment. after[i]
// lists the steps that segment i must wait for; the slice may be nil. While a rank receives a segment, it sends the
// previous one to its last child.
func (g group) down(s shape, segments blocks, after [][]Ref) []Step {
	parent, children := s(g.me, g.size())
	steps := make([]Step, 0, segments.size()*max(1, len(children))+1)
	for i := range segments.size() {
		segment := segments.at(i)
		first := len(steps)
		direct := children
		if parent != None {
			step := recv(g.ranks[parent], segment, false)
			if n := len(children); n > 0 {
				direct = children[:n-1]
				if i > 0 {
					step.SendTo, step.Send = g.ranks[children[n-1]], segments.at(i-1)
				}
			}
			steps = append(steps, step)
		}
		for _, child := range direct {
			steps = append(steps, send(g.ranks[child], segment))
		}
		if after != nil && len(steps) > first {
			steps[first].After = after[i]
		}
	}
	if n := len(children); parent != None && n > 0 {
		steps = append(steps, send(g.ranks[children[n-1]], segments.at(segments.size()-1)))
	}
	return steps
}
