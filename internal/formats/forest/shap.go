package forest

import "slices"

// SHAP writes the contribution of each column to each score of rows, like XGBoost's pred_contribs. For each row and
// score, values receives Columns+1 elements that sum to the score. The last is the expected score.
//
// The contributions are the Shapley values of the game in which a split on an absent column sends a row both ways,
// in proportion to each child's Cover. The cost per row and tree is leaves × depth².
func (f *Forest) SHAP(rows []float32, values []float64) {
	width := f.Columns + 1
	expected := slices.Clone(f.Base)
	for i := range f.Trees {
		expected[f.Trees[i].Output] += f.Trees[i].expected(0)
	}
	clear(values)
	w := walk{forest: f}
	for ; len(rows) > 0; rows, values = rows[f.Columns:], values[len(f.Base)*width:] {
		for k, e := range expected {
			values[k*width+f.Columns] = e
		}
		for i := range f.Trees {
			t := &f.Trees[i]
			w.tree, w.row, w.values = t, rows[:f.Columns], values[t.Output*width:][:width]
			w.visit(0, 0, nil, step{feature: -1, absent: 1, present: 1})
		}
	}
}

// expected returns the tree's expected output below a node: the mean of the leaf values, weighted by their Cover.
func (t *Tree) expected(node int32) float64 {
	n := &t.Nodes[node]
	if n.Feature < 0 {
		return n.Value
	}
	left, right := t.shares(n)
	return left*t.expected(n.Left) + right*t.expected(n.Right)
}

// shares returns the fractions of the training weight (Node.Cover) at split n that went left and right. They sum to
// 1 even if the covers were rounded.
func (t *Tree) shares(n *Node) (left, right float64) {
	left, right = t.Nodes[n.Left].Cover, t.Nodes[n.Right].Cover
	if left+right == 0 {
		return 0.5, 0.5
	}
	return left / (left + right), right / (left + right)
}

// step is an element of a TreeSHAP path. It summarizes the split conditions on one column between the root and a
// node.
type step struct {
	feature int32
	absent  float64 // the fraction of rows that pass if the column is absent
	present float64 // 1 if the explained row passes, else 0
	weight  float64 // in step i, the total Shapley weight of the subsets of i path columns, each times the fraction of rows that pass
}

// path is TreeSHAP's path of unique features: one step for each column that is tested between the root and a node,
// after an initial dummy step.
type path []step

// extend appends s to the path and updates the subset weights. It is EXTEND in algorithm 2 of the TreeSHAP paper
// (Lundberg et al. 2018).
func (p path) extend(s step) path {
	n := len(p)
	s.weight = 0
	if n == 0 {
		s.weight = 1
	}
	p = append(p, s)
	per := 1 / float64(n+1)
	for i := n - 1; i >= 0; i-- {
		p[i+1].weight += s.present * p[i].weight * float64(i+1) * per
		p[i].weight *= s.absent * float64(n-i) * per
	}
	return p
}

// unwound returns the sum of the TreeSHAP subset weights that p would have if step k were removed. If the second
// argument is not nil, it receives the individual weights.
func (p path) unwound(k int, into path) (sum float64) {
	n, s := len(p)-1, p[k]
	rest, all := p[n].weight, float64(n+1)
	for i := n - 1; i >= 0; i-- {
		var w float64
		if s.present != 0 {
			w = rest * (all / float64(i+1))
			rest = p[i].weight - w*(s.absent*float64(n-i)/all)
		} else {
			w = p[i].weight * all / (s.absent * float64(n-i))
		}
		sum += w
		if into != nil {
			into[i].weight = w
		}
	}
	return sum
}

// unwind removes step k from the path and restores the subset weights, undoing extend. It is TreeSHAP's UNWIND.
func (p path) unwind(k int) path {
	p.unwound(k, p)
	for i := k; i < len(p)-1; i++ {
		weight := p[i].weight
		p[i] = p[i+1]
		p[i].weight = weight
	}
	return p[:len(p)-1]
}

// walk holds the state of TreeSHAP while it computes one tree's feature contributions for one input row.
type walk struct {
	forest *Forest
	tree   *Tree
	row    []float32
	values []float64
	paths  []path // memory for each depth
}

func (w *walk) visit(node int32, depth int, above path, s step) {
	if s.absent == 0 && s.present == 0 { // no subset of columns comes here
		return
	}
	if depth == len(w.paths) {
		w.paths = append(w.paths, nil)
	}
	p := append(w.paths[depth][:0], above...).extend(s)
	w.paths[depth] = p
	n := &w.tree.Nodes[node]
	if n.Feature < 0 {
		for k := 1; k < len(p); k++ {
			w.values[p[k].feature] += p.unwound(k, nil) * (p[k].present - p[k].absent) * n.Value
		}
		return
	}
	before := step{absent: 1, present: 1}
	if k := slices.IndexFunc(p, func(s step) bool { return s.feature == n.Feature }); k >= 0 {
		before = p[k]
		p = p.unwind(k)
	}
	left, right := w.tree.shares(n)
	goesLeft := float64(bit(w.forest.goesLeft(n, w.row[n.Feature])))
	w.visit(n.Left, depth+1, p, step{feature: n.Feature, absent: before.absent * left, present: before.present * goesLeft})
	w.visit(n.Right, depth+1, p, step{feature: n.Feature, absent: before.absent * right, present: before.present * (1 - goesLeft)})
}
