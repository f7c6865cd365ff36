// Package forest represents trained tree ensembles. It computes their scores, converts them to and from ONNX, and
// explains them with TreeSHAP (Lundberg, Erion and Lee, "Consistent Individualized Feature Attribution for Tree
// Ensembles", 2018).
//
// It does not depend on training code, so a server can explain predictions without linking the worker package.
package forest

import "slices"

// A Node is a split or a leaf. The children of a split come after it in its tree.
type Node struct {
	Feature   int32   // the column to test; -1 in a leaf
	Threshold float32 // a value goes left if it is at most Threshold
	// Set, if not empty, makes the split categorical. It lists the categories that go left, in ascending order. The
	// others go right.
	Set         []int32
	MissingLeft bool // whether NaN and unknown categories go left
	Left, Right int32
	Value       float64 // what a leaf adds to the score
	Cover       float64 // sum of the hessians of the training rows that reached the node
	Gain        float64 // loss reduction from the split
}

// A Tree is a decision tree whose leaf values are added to one of a forest's scores, the one with index Output.
// Nodes[0] is the root.
type Tree struct {
	Nodes  []Node
	Output int
}

// A Forest is an ensemble of decision trees. Each of its scores is a base value plus the sum of its trees' leaf
// values.
type Forest struct {
	Trees   []Tree
	Base    []float64 // each score before the first tree; its length is the number of scores
	Columns int
	// Categories holds the number of categories of each column, or 0 for a numeric column. The values of a
	// categorical column are category indices, and any other value counts as an unknown category. Categories may be
	// nil if there are no categorical splits.
	Categories []int
}

// Predict computes the forest's raw scores for the input rows and writes them to scores. Both slices are row-major,
// and NaN in a row is a missing value.
func (f *Forest) Predict(rows, scores []float32) {
	// Run each tree on a batch of rows while the tree is in the CPU cache.
	const batch = 64
	k := len(f.Base)
	sums := make([]float64, batch*k)
	for first, n := 0, len(scores)/k; first < n; first += batch {
		count := min(batch, n-first)
		for r := range count {
			copy(sums[r*k:], f.Base)
		}
		for i := range f.Trees {
			t := &f.Trees[i]
			for r := range count {
				sums[r*k+t.Output] += f.Leaf(t, rows[(first+r)*f.Columns:][:f.Columns]).Value
			}
		}
		for i, s := range sums[:count*k] {
			scores[first*k+i] = float32(s)
		}
	}
}

// Leaf returns the leaf of t that a row reaches.
func (f *Forest) Leaf(t *Tree, row []float32) *Node {
	n := &t.Nodes[0]
	for n.Feature >= 0 {
		if f.goesLeft(n, row[n.Feature]) {
			n = &t.Nodes[n.Left]
		} else {
			n = &t.Nodes[n.Right]
		}
	}
	return n
}

func (f *Forest) goesLeft(n *Node, x float32) bool {
	if len(n.Set) == 0 {
		return x <= n.Threshold || x != x && n.MissingLeft
	}
	if !(x >= 0 && x < float32(f.Categories[n.Feature])) || x != float32(int32(x)) {
		return n.MissingLeft
	}
	_, found := slices.BinarySearch(n.Set, int32(x))
	return found
}
