package forest

import (
	"encoding/json"
	"fmt"
	"math"
	"math/bits"
	"os"
	"testing"
)

// worth is what a tree expects of a row of which only some columns are present.
func worth(f *Forest, t *Tree, node int32, row []float32, present uint) float64 {
	n := &t.Nodes[node]
	switch {
	case n.Feature < 0:
		return n.Value
	case present>>n.Feature&1 == 0:
		left := 0.5
		if n.Cover > 0 {
			left = t.Nodes[n.Left].Cover / n.Cover
		}
		return left*worth(f, t, n.Left, row, present) + (1-left)*worth(f, t, n.Right, row, present)
	case f.goesLeft(n, row[n.Feature]):
		return worth(f, t, n.Left, row, present)
	}
	return worth(f, t, n.Right, row, present)
}

// shapley follows the definition, through all subsets of columns.
func shapley(f *Forest, row []float32) (values []float64) {
	factorial := func(n int) float64 { return math.Gamma(float64(n + 1)) }
	for k, base := range f.Base {
		worths := make([]float64, 1<<f.Columns)
		for subset := range worths {
			for i := range f.Trees {
				if t := &f.Trees[i]; t.Output == k {
					worths[subset] += worth(f, t, 0, row, uint(subset))
				}
			}
		}
		for c := range f.Columns {
			sum := 0.0
			for subset, without := range worths {
				if size := bits.OnesCount(uint(subset)); subset>>c&1 == 0 {
					sum += factorial(size) * factorial(f.Columns-size-1) / factorial(f.Columns) * (worths[subset|1<<c] - without)
				}
			}
			values = append(values, sum)
		}
		values = append(values, base+worths[0])
	}
	return values
}

func explained(f *Forest, rows []float32) []float64 {
	values := make([]float64, len(rows)/f.Columns*len(f.Base)*(f.Columns+1))
	f.SHAP(rows, values)
	return values
}

func TestSHAPIsShapleys(t *testing.T) {
	for seed := range uint64(8) {
		f, rows := random(seed, 4, int(seed))
		rows = rows[:20*f.Columns]
		var want []float64
		for i := 0; i < len(rows); i += f.Columns {
			want = append(want, shapley(f, rows[i:][:f.Columns])...)
		}
		near(t, fmt.Sprint("seed ", seed, ": values"), explained(f, rows), want, 1e-12)
	}
}

// scripts/fixtures/contributions.py writes the file.
func TestSHAPIsXGBoosts(t *testing.T) {
	var golden struct {
		Forest         Forest
		Rows           []*float32
		Scores, Values []float64
	}
	if err := json.Unmarshal(must(os.ReadFile("testdata/xgboost.json")), &golden); err != nil {
		t.Fatal(err)
	}
	rows := make([]float32, len(golden.Rows))
	for i, x := range golden.Rows {
		rows[i] = nan
		if x != nil {
			rows[i] = *x
		}
	}
	read, _, err := FromONNX(must(golden.Forest.ONNX()))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []*Forest{&golden.Forest, read} {
		near(t, "scores", scoresOf(f, rows), golden.Scores, 2e-6)
		near(t, "values", explained(f, rows), golden.Values, 2e-6)
	}
}

func BenchmarkSHAP(b *testing.B) {
	f, rows := random(0, 300, 6)
	values := make([]float64, f.Columns+1)
	for b.Loop() {
		f.SHAP(rows[:f.Columns], values)
	}
}
