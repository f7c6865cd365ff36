package translate

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
)

// answer is what a node says to a feature, put plainly.
func (b treeNode) answer(x, value float64) bool {
	if x != x && b.missing {
		return true
	}
	switch b.compare {
	case branchLEQ:
		return x <= value
	case branchLT:
		return x < value
	case branchGTE:
		return x >= value
	case branchGT:
		return x > value
	case branchEQ:
		return x == value
	case branchNEQ:
		return x != value
	}
	return slices.Contains(b.members, x)
}

// Every comparison of every kind of number is made of one.
func TestForestsAnswerAsTheirNodesDo(t *testing.T) {
	edges := []float64{math.NaN(), math.Inf(-1), -math.MaxFloat32, -1, -math.SmallestNonzeroFloat32, math.Copysign(0, -1), 0, math.SmallestNonzeroFloat32, 1, math.Nextafter(1, 2), math.MaxFloat32, math.Inf(1)}
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		const inner = 6
		nodes := make([]treeNode, 2*inner+1)
		for i := range nodes {
			b := &nodes[i]
			if i >= inner {
				*b = treeNode{compare: isLeaf, votes: []vote[float64]{{to: int32(i % 2), weight: float64(i)}}}
				continue
			}
			*b = treeNode{
				compare: comparison(r.IntN(int(isLeaf))), feature: r.IntN(3), value: edges[1+r.IntN(len(edges)-1)],
				missing: r.IntN(2) == 0, yes: 2*i + 1, no: 2*i + 2,
			}
			if b.compare == branchMember {
				b.members = []float64{edges[1+r.IntN(11)], edges[1+r.IntN(11)], 5}
			}
		}
		double, err := newForest[float64](nodes, []int{0}, 2, summed)
		if err != nil {
			t.Fatal(err)
		}
		rows := make([]float64, 3*(1+r.IntN(100)))
		for i := range rows {
			rows[i] = edges[r.IntN(len(edges))]
		}
		sums := memory(len(rows)/3*2, Double)
		got := numbers[float64](sums)
		double.run(&op.Call{
			In: []op.View{{Data: floats(rows)}}, Out: op.View{Data: sums}, Work: new(op.Workspace),
		}, 3, 2)
		for k := range len(rows) / 3 {
			at, row := 0, rows[3*k:][:3]
			for nodes[at].compare != isLeaf {
				if b := nodes[at]; b.answer(row[b.feature], b.value) {
					at = b.yes
				} else {
					at = b.no
				}
			}
			if got[2*k+at%2] != float64(at) || !unvoted(got[2*k+(at+1)%2]) {
				t.Fatalf("row %v ends at leaf %d, got the votes %v\n%+v", row, at, got[2*k:][:2], nodes[:inner])
			}
		}
	}
}

func floats(x []float64) []float32 {
	to := memory(len(x), Double)
	copy(numbers[float64](to), x)
	return to
}

func TestForestsThatNeverEndAreRefused(t *testing.T) {
	for want, nodes := range map[string][]treeNode{
		"form a cycle":                                 {{yes: 1, no: 1}, {yes: 0, no: 2}, {compare: isLeaf}},
		"refers to node 7, which does not exist":       {{yes: 7, no: 1}, {compare: isLeaf}},
		"weight for target 2, but there are 2 targets": {{compare: isLeaf, votes: []vote[float64]{{to: 2}}}},
	} {
		if _, err := newForest[float32](nodes, []int{0}, 2, summed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
