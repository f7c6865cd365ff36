package trees

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/forest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// dumb judges splits row by row, in floats, by the formulas of XGBoost's paper.
type dumb struct {
	table.Memory
	o     Options
	edges [][]float32
	g, h  []float64
}

func (d *dumb) derive(scores []float64, outputs, output int) {
	d.g, d.h = nil, nil
	for r, target := range d.Target {
		y, s, w := float64(target), scores[r*outputs+output], 1.0
		g, h := s-y, 1.0
		switch d.o.Objective {
		case Huber:
			g = min(max(g, -d.o.Delta), d.o.Delta)
		case Poisson:
			g, h = math.Exp(s)-y, 2*math.Exp(s)
		case Logistic:
			p := 1 / (1 + math.Exp(-s))
			g, h = p-y, p*(1-p)
		case Softmax:
			p := math.Exp(s) / (math.Exp(scores[3*r]) + math.Exp(scores[3*r+1]) + math.Exp(scores[3*r+2]))
			g, h = p, 1.5*p*(1-p)
			if int(y) == output {
				g--
			}
		}
		if d.Weight != nil {
			w = float64(d.Weight[r])
		}
		d.g, d.h = append(d.g, w*g), append(d.h, w*h)
	}
}

// leaf returns the value of some rows, their score, and whether they may be a leaf.
func (d *dumb) leaf(rows []int) (value, score float64, ok bool) {
	var g, h float64
	for _, r := range rows {
		g, h = g+d.g[r], h+d.h[r]
	}
	g = math.Copysign(max(math.Abs(g)-d.o.L1, 0), g)
	return -g / (h + d.o.L2), g * g / (h + d.o.L2), h >= d.o.LeastWeight && len(rows) >= d.o.LeastRows
}

// divide returns the sides of a split and its gain, which is -1 where it isn't allowed.
func (d *dumb) divide(rows []int, n forest.Node) (left, right []int, gain float64) {
	for _, r := range rows {
		x := d.Dense[r*len(d.Columns)+int(n.Feature)]
		if x != x && n.MissingLeft || x == x && (n.Set == nil && x <= n.Threshold || slices.Contains(n.Set, int32(x))) {
			left = append(left, r)
		} else {
			right = append(right, r)
		}
	}
	_, a, okA := d.leaf(left)
	_, b, okB := d.leaf(right)
	if _, both, _ := d.leaf(rows); okA && okB {
		return left, right, a + b - both
	}
	return left, right, -1
}

// best tries every split. A set counts a little less, because the grower's order of categories is smoothed.
func (d *dumb) best(rows []int) (best float64) {
	for c, edges := range d.edges {
		for _, missingLeft := range []bool{false, true} {
			for _, edge := range edges {
				_, _, gain := d.divide(rows, forest.Node{Feature: int32(c), Threshold: edge, MissingLeft: missingLeft})
				best = max(best, gain)
			}
		}
	}
	for bits := 1; bits < 64; bits++ {
		n := forest.Node{Feature: 2}
		for category := range int32(6) {
			if bits>>category&1 == 1 {
				n.Set = append(n.Set, category)
			}
		}
		if _, _, gain := d.divide(rows, n); len(rows) == len(d.Target) { // in few rows the smoothing decides
			best = max(best, 0.97*gain)
		}
	}
	return best
}

// check follows the splits in the order in which they were made, and adds the tree to the scores.
func (d *dumb) check(t *testing.T, tree forest.Tree, scores []float64, outputs int) {
	n := len(tree.Nodes)
	rows, depth, best := make([][]int, n), make([]int, n), make([]float64, n)
	for r := range d.Target {
		rows[0] = append(rows[0], r)
	}
	for i, node := range tree.Nodes {
		if depth[i] < d.o.Depth {
			best[i] = d.best(rows[i])
		}
		if node.Feature < 0 {
			value, _, _ := d.leaf(rows[i])
			if !approx.Close(node.Value, d.o.Rate*value, 1e-4) {
				t.Errorf("leaf %d has the value %v, want %v", i, node.Value, d.o.Rate*value)
			}
			if n != 2*d.o.Leaves-1 && best[i] > d.o.LeastGain+1e-3 {
				t.Errorf("node %d is a leaf, although a split gains %v", i, best[i])
			}
			for _, r := range rows[i] {
				scores[r*outputs+tree.Output] += node.Value
			}
			continue
		}
		var gain float64
		rows[node.Left], rows[node.Right], gain = d.divide(rows[i], node)
		depth[node.Left], depth[node.Right] = depth[i]+1, depth[i]+1
		if depth[i] == d.o.Depth || gain < max(best[i], d.o.LeastGain)*(1-1e-4) || !approx.Close(node.Gain, gain, 1e-4) {
			t.Errorf("node %d at depth %d gains %v and says %v; the best split gains %v", i, depth[i], gain, node.Gain, best[i])
		}
	}
	if d.o.Leaves == 0 {
		return
	}
	if n > 2*d.o.Leaves-1 {
		t.Errorf("%d nodes, want %d leaves at most", n, d.o.Leaves)
	}
	for i, split := range tree.Nodes {
		for j, other := range tree.Nodes[:split.Left] {
			if (other.Feature < 0 || other.Left > split.Left) && split.Gain < best[j]*(1-1e-4) {
				t.Errorf("node %d was split for %v while node %d offered %v", i, split.Gain, j, best[j])
			}
		}
	}
}

func TestEachSplitIsTheBestThatADumbGrowerFinds(t *testing.T) {
	for name, c := range map[string]struct {
		Options
		weighted bool
	}{
		"squared":         {Options: Options{Objective: Squared}},
		"weights":         {Options{Objective: Squared, LeastWeight: 70}, true},
		"huber":           {Options: Options{Objective: Huber, Delta: 0.7}},
		"poisson":         {Options: Options{Objective: Poisson}},
		"logistic":        {Options{Objective: Logistic, L2: 1}, true},
		"softmax":         {Options: Options{Objective: Softmax, L2: 1}},
		"penalties":       {Options: Options{Objective: Squared, L1: 20, L2: 30}},
		"least gain":      {Options: Options{Objective: Squared, LeastGain: 60}},
		"rows by hessian": {Options: Options{Objective: Squared, LeastRows: 90}},
		"rows counted":    {Options: Options{Objective: Logistic, LeastRows: 90}},
		"leaves first":    {Options: Options{Objective: Squared, Leaves: 6}},
	} {
		t.Run(name, func(t *testing.T) {
			o := c.Options
			o.Trees, o.Depth, o.Rate, o.Bins, o.LeastWeight = 2, 3, 0.3, 12, max(o.LeastWeight, 1)
			d := dumb{Memory: shape{o.Objective, 600, 5, c.weighted}.make(1), o: o.filled()}
			learntest.Run(t, 1, func(s *worker.Session) error {
				bins, err := tableOf(t, d.Memory).Bins(s, o.Bins)
				if err == nil {
					d.edges = bins.Edges
				}
				return err
			})
			f := alone(t, d.Memory, o).forest
			scores, outputs := slices.Repeat(f.Base, len(d.Target)), len(f.Base)
			var before []float64
			for _, tree := range f.Trees {
				if tree.Output == 0 {
					before = slices.Clone(scores)
				}
				d.derive(before, outputs, tree.Output)
				d.check(t, tree, scores, outputs)
			}
			if len(f.Trees) != 2*outputs || len(f.Trees[0].Nodes) < 5 {
				t.Errorf("%d trees, the first of %d nodes", len(f.Trees), len(f.Trees[0].Nodes))
			}
		})
	}
}

func TestRoundingIsNotTakenForAGain(t *testing.T) {
	m := shape{Squared, 3000, 5, true}.make(1)
	for r := range m.Target {
		m.Target[r] = 0.3 * min(m.Dense[5*r+3], 1)
	}
	for i, tree := range alone(t, m, Options{Trees: 5}).forest.Trees {
		if len(tree.Nodes) != 3 {
			t.Errorf("tree %d has %d nodes, and one split tells all", i, len(tree.Nodes))
		}
	}
}

// The units are those of a table that repeats these rows, so the sums are those of 2³¹ rows and more.
func TestSumsOfBillionsOfRowsNeitherOverflowNorLean(t *testing.T) {
	const n = 1 << 16
	for _, times := range []float64{1, 1 << 15, 1 << 16} {
		pairs, sizes := make([]int64, n), make([]float64, 3)
		for i := range pairs {
			u := float64(random(1, i)>>11) / (1 << 53)
			pairs[i] = pair(u*u*u, u/4) // all of one sign
		}
		sizesOf(pairs, sizes)
		s := scale{scaleFor(times*sizes[0], 1<<31), scaleFor(times*sizes[2], 1<<32)}
		g, h := halves(round(pairs, 0, draw{scale: s, rounding: 5}))
		if times*g >= 1<<31 || times*g < 1<<29 || times*h >= 1<<32 || !approx.Close(g/s.g, sizes[1], 0.02) || !approx.Close(h/s.h, sizes[2], 0.02) {
			t.Errorf("%v rows: sums of %v and %v units stand for %v and %v, want %v", times*n, times*g, times*h, g/s.g, h/s.h, sizes[1:])
		}
	}
}

func TestExpAndLog(t *testing.T) {
	for x := -699.0; x < 700; x += 0.37 {
		if got := exp(x); !approx.Equal(got/math.Exp(x), 1, 1e-8) || !approx.Close(log(got), math.Log(got), 1e-12) {
			t.Fatalf("exp(%v) = %v, whose log is %v", x, got, log(got))
		}
	}
}
