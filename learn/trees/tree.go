package trees

import (
	"math"
	"math/bits"

	"github.com/gorun-ml/gorun/internal/formats/forest"
)

// set is a bit set of a column's bins.
type set [4]uint64

// firstBins returns the set of bins 0 to n-1.
func firstBins(n int) (s set) {
	for i := range s {
		s[i] = 1<<min(max(n-64*i, 0), 64) - 1
	}
	return s
}

func (s *set) add(bin int) { s[bin>>6] |= 1 << (bin & 63) }

// bit returns 1 if bin is in the set, and otherwise 0.
func (s *set) bit(bin uint8) int { return int(s[bin>>6] >> (bin & 63) & 1) }

// last returns the highest bin below n that is in the set, or -1 if there is none.
func (s *set) last(n int) int {
	below := firstBins(n)
	for i := len(s) - 1; i >= 0; i-- {
		if word := s[i] & below[i]; word != 0 {
			return 64*i + bits.Len64(word) - 1
		}
	}
	return -1
}

// node is a node of a tree during training: either a leaf, or a split that is expressed in histogram bins.
type node struct {
	column             int32 // -1 in a leaf
	left               int32 // the right child follows it
	set                set   // the bins that go left
	value, cover, gain float32
}

// tree is a decision tree stored as a slice of nodes, with the root first and children after their parent.
type tree []node

// unbin converts t from bin splits to the equivalent value splits.
func (g *grid) unbin(t tree, output int) forest.Tree {
	nodes := make([]forest.Node, len(t))
	for i, n := range t {
		to := &nodes[i]
		*to = forest.Node{Feature: n.column, Value: float64(n.value), Cover: float64(n.cover), Gain: float64(n.gain)}
		if n.column < 0 {
			continue
		}
		c := &g.columns[n.column]
		to.Left, to.Right, to.MissingLeft = n.left, n.left+1, n.set.bit(uint8(c.bins)) == 1
		if c.binOf != nil {
			c.byCategories(to, n.set)
		} else if last := n.set.last(c.bins); last >= 0 {
			to.Threshold = float32(math.Inf(1))
			if last < len(c.edges) {
				to.Threshold = c.edges[last]
			}
		}
	}
	return forest.Tree{Nodes: nodes, Output: output}
}

// byCategories converts a categorical split from the set of bins that go left to a list of categories, which it
// stores in the given forest node. The last bin may be shared by thousands of rare categories, which are never
// listed. If that bin goes left, the other side's categories are listed instead and the children are swapped.
func (c *column) byCategories(to *forest.Node, left set) {
	listed := 1
	if len(c.binOf) > c.bins && left.bit(uint8(c.bins-1)) == 1 {
		listed = 0
	}
	for category, bin := range c.binOf {
		if left.bit(bin) == listed {
			to.Set = append(to.Set, int32(category))
		}
	}
	switch {
	case to.Set == nil: // only missing values go right
		to.Threshold = float32(len(c.binOf) - 1)
	case listed == 0:
		to.Left, to.Right, to.MissingLeft = to.Right, to.Left, !to.MissingLeft
	}
}
