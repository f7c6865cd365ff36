// Package forest holds finished decision trees as data: it computes their scores, writes and
// reads them as ONNX, and explains them by TreeSHAP (Lundberg, Erion and Lee, "Consistent
// Individualized Feature Attribution for Tree Ensembles", 2018).
//
// It knows nothing of training, so that a server can explain answers without linking a worker.
package forest

import "slices"

// Node is a split or a leaf. A split's children stand after it in its tree.
type Node struct {
	Feature   int32   // the column that is looked at; -1 in a leaf
	Threshold float32 // a number goes left if it is at most this
	// Set makes the split one of categories, unless it is empty: these go left, and the
	// column's others right. It is in ascending order.
	Set         []int32
	MissingLeft bool // where NaN goes, and a category that is unknown
	Left, Right int32
	Value       float64 // what a leaf adds to the score
	Cover       float64 // the weight of the training rows that came here: the sum of their hessians
	Gain        float64 // by how much the split lowered the loss
}

// Tree adds to one of a forest's scores. Its first node is its root.
type Tree struct {
	Nodes  []Node
	Output int
}

// Forest is a sum of trees.
type Forest struct {
	Trees   []Tree
	Base    []float64 // each score before the first tree; its length is the number of scores
	Columns int
	// Categories has for each column the number of its categories, or 0 for one of numbers.
	// A cell that is none of their indices is unknown. It may be nil if no node has a Set.
	Categories []int
}

// Predict writes the scores of rows. Both are row after row, and NaN is a missing value.
func (f *Forest) Predict(rows, scores []float32) {
	// A tree stays in the cache while it answers so many rows.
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

// Leaf is where a row ends in one of f's trees.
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
