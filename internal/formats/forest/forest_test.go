package forest

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

var nan, inf = float32(math.NaN()), float32(math.Inf(1))

// random is a forest over three columns of numbers and two of categories, with rows that meet all its edges.
// Its numbers fit float32.
func random(seed uint64, trees, depth int) (*Forest, []float32) {
	r := rand.New(rand.NewPCG(seed, 1))
	f := &Forest{Columns: 5, Categories: []int{0, 7, 0, 300, 0}}
	for range 1 + seed%3 {
		f.Base = append(f.Base, float64(r.Float32()))
	}
	numbers := []float32{-inf, -1, 0, 0.5, 1, 2, inf}
	var grow func(t *Tree, depth int) int32
	grow = func(t *Tree, depth int) int32 {
		at := int32(len(t.Nodes))
		t.Nodes = append(t.Nodes, Node{Feature: -1, Value: float64(r.Float32() - 0.5), Cover: float64(r.IntN(8))})
		if depth == 0 || r.IntN(8) == 0 {
			return at
		}
		n := Node{Feature: r.Int32N(5), MissingLeft: r.IntN(2) == 0}
		count := f.Categories[n.Feature]
		if count == 0 {
			n.Threshold = numbers[r.IntN(len(numbers))]
		}
		for count > 0 && len(n.Set) == 0 {
			for c := range int32(count * 3 / 4) {
				if r.IntN(2) == 0 {
					n.Set = append(n.Set, c)
				}
			}
		}
		n.Left, n.Right = grow(t, depth-1), grow(t, depth-1)
		n.Cover = t.Nodes[n.Left].Cover + t.Nodes[n.Right].Cover
		t.Nodes[at] = n
		return at
	}
	for range trees {
		t := Tree{Output: r.IntN(len(f.Base))}
		grow(&t, depth)
		f.Trees = append(f.Trees, t)
	}
	rows := make([]float32, 100*f.Columns)
	for i := range rows {
		switch count := f.Categories[i%f.Columns]; {
		case r.IntN(8) == 0:
			rows[i] = nan
		case count > 0 && r.IntN(4) > 0:
			rows[i] = float32(r.IntN(count + 1))
		default:
			rows[i] = numbers[r.IntN(len(numbers))]
		}
	}
	return f, rows
}

func scoresOf(f *Forest, rows []float32) []float32 {
	scores := make([]float32, len(rows)/f.Columns*len(f.Base))
	f.Predict(rows, scores)
	return scores
}

func near[A, B float32 | float64](t *testing.T, what string, got []A, want []B, within float64) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: %d numbers, want %d", what, len(got), len(want))
	}
	for i := range got {
		if !approx.Equal(float64(got[i]), float64(want[i]), within) {
			t.Fatalf("%s[%d] = %v, want %v", what, i, got[i], want[i])
		}
	}
}

func TestPredict(t *testing.T) {
	stump := func(n Node, value float64) Tree {
		n.Left, n.Right = 1, 2
		return Tree{Nodes: []Node{n, {Feature: -1, Value: value}, {Feature: -1}}}
	}
	f := &Forest{Base: []float64{0.5}, Columns: 1, Categories: []int{4}, Trees: []Tree{
		stump(Node{Threshold: 1}, 1),
		stump(Node{Threshold: 1, MissingLeft: true}, 10),
		stump(Node{Set: []int32{1, 3}}, 100),
		stump(Node{Set: []int32{1, 3}, MissingLeft: true}, 1000),
	}}
	got := scoresOf(f, []float32{0, 1, 2, 3, nan, 4, -1, 1.5})
	near(t, "scores", got, []float32{11.5, 1111.5, 0.5, 1100.5, 1010.5, 1000.5, 1011.5, 1000.5}, 0)
}
