package trees

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
)

func TestMetricsAreThoseOfThePredictions(t *testing.T) {
	for _, objective := range []string{Squared, Poisson, Logistic, Softmax} {
		training, validation := shape{objective, 1500, 5, true}.make(1), shape{objective, 700, 5, true}.make(2)
		model := alone(t, training, Options{Objective: objective, Trees: 8, Depth: 4, Rate: 0.4, SampleRows: 0.6, Validation: tableOf(t, validation)})
		for prefix, m := range map[string]table.Memory{"": training, "val_": validation} {
			scores, k := scoresOf(model, m), model.Outputs()
			var loss, second, weight float64
			for r, target := range m.Target {
				w, y, s := float64(m.Weight[r]), float64(target), float64(scores[r*k])
				l, other := (s-y)*(s-y), approx.Diff(s, y)
				switch row := scores[r*k:][:k]; objective {
				case Poisson:
					l, other = math.Exp(s)-y*s, approx.Diff(math.Exp(s), y)
				case Logistic, Softmax:
					if k == 1 {
						row = []float32{0, row[0]}
					}
					sum := 0.0
					for _, s := range row {
						sum += math.Exp(float64(s))
					}
					l, other = math.Log(sum)-float64(row[int(y)]), 0
					if row[int(y)] == slices.Max(row) {
						other = 1
					}
				}
				loss, second, weight = loss+w*l, second+w*other, weight+w
			}
			got := model.Metrics()
			if !approx.Close(got[prefix+"loss"], loss/weight, 1e-5) || !approx.Close(got[prefix+"mae"]+got[prefix+"accuracy"], second/weight, 1e-5) {
				t.Errorf("%s: %v, want a %sloss of %v and beside it %v", objective, got, prefix, loss/weight, second/weight)
			}
		}
	}
}

func TestRankingLearnsTheOrder(t *testing.T) {
	held := shape{Rank, 23 * 40, 5, false}.make(2)
	model := alone(t, shape{Rank, 23 * 100, 5, false}.make(1), Options{Trees: 15, Depth: 4, Rate: 0.3, Validation: tableOf(t, held)})
	scores, ndcg := scoresOf(model, held), 0.0
	for first := 0; first < len(scores); first += 23 {
		var dcg, ideal float64
		rows := make([][]float32, 23)
		for i := range rows {
			rows[i] = []float32{-scores[first+i], held.Target[first+i]}
		}
		slices.SortFunc(rows, slices.Compare)
		grades := slices.Sorted(slices.Values(held.Target[first:][:23]))
		for place := range 10 {
			dcg += (math.Exp2(float64(rows[place][1])) - 1) / math.Log2(float64(place+2))
			ideal += (math.Exp2(float64(grades[22-place])) - 1) / math.Log2(float64(place+2))
		}
		ndcg += dcg / ideal / 40
	}
	if got := model.Metrics()["val_ndcg"]; !approx.Close(got, ndcg, 1e-3) || ndcg < 0.88 {
		t.Errorf("the model says an NDCG of %v and has %v, want 0.88 or more", got, ndcg)
	}
}

func TestPatienceEndsTheModelWithItsBestRound(t *testing.T) {
	m := shape{Squared, 300, 5, false}.make(1)
	o := Options{Trees: 500, Rate: 0.5, Patience: 4, Validation: tableOf(t, shape{Squared, 300, 5, false}.make(2))}
	stopped := alone(t, m, o)
	best := stopped.Rounds()
	if best > 50 {
		t.Fatalf("%d rounds, although the trees only learn the noise", best)
	}
	for o.Trees, o.Patience = 1, 0; o.Trees <= best+4; o.Trees++ {
		model := alone(t, m, o)
		if model.metrics["val_loss"] < stopped.metrics["val_loss"] || o.Trees == best && !reflect.DeepEqual(model, stopped) {
			t.Errorf("round %d has %v, and the best is to be %v", o.Trees, model.metrics, stopped.metrics)
		}
	}
}

func TestScoresAreMonotoneWhereAsked(t *testing.T) {
	m := shape{Squared, 1500, 5, false}.make(1)
	// moves counts how often the score rises and falls as a column of some rows grows.
	moves := func(model *Model, column int) (up, down int) {
		for r := range 50 {
			line := table.Memory{Target: make([]float32, 60)}
			for i := range line.Target {
				line.Dense = append(line.Dense, m.Dense[5*r:][:5]...)
				line.Dense[5*i+column] = float32(i)/10 - 3
			}
			for s := scoresOf(model, line); len(s) > 1; s = s[1:] {
				if s[1] > s[0] {
					up++
				} else if s[1] < s[0] {
					down++
				}
			}
		}
		return up, down
	}
	for r := range m.Target {
		m.Dense[5*r+4] *= -1
	}
	if _, down := moves(alone(t, m, Options{Trees: 10, Rate: 0.5}), 0); down == 0 {
		t.Fatal("the score is monotone without being asked")
	}
	model := alone(t, m, Options{Trees: 10, Rate: 0.5, Increasing: []string{"x0"}, Decreasing: []string{"x4"}})
	if up, down := moves(model, 0); up == 0 || down > 0 {
		t.Errorf("with an increasing column the score rises %d times and falls %d times", up, down)
	}
	if up, down := moves(model, 4); up > 0 || down == 0 {
		t.Errorf("with a decreasing column the score rises %d times and falls %d times", up, down)
	}
}

// Of the first column only its categories tell something, of the second nothing, of the third that it is missing.
func TestManyCategories(t *testing.T) {
	rows := func(n, categories int, key uint64) table.Memory {
		names := make([]string, categories)
		for i := range names {
			names[i] = strconv.Itoa(1000 + i)
		}
		m := table.Memory{Columns: []table.Column{{Categories: names}, {Categories: names}, {Categories: names[:2]}}}
		for r := range n {
			told, other, third := random(key, 2*r)%20, random(key, 2*r+1)%uint64(categories), float32(r%2)
			y := float32(told * 7 % 5)
			if r%3 == 0 {
				third, y = float32(math.NaN()), y+4
			}
			m.Dense, m.Target = append(m.Dense, float32(told), float32(other), third), append(m.Target, y)
		}
		return m
	}
	for n, categories := range map[int]int{400: 20, 4000: 300} {
		model, held := alone(t, rows(n, categories, 1), Options{Trees: 20, Depth: 2, Rate: 0.5}), rows(500, categories, 2)
		mae := 0.0
		for r, score := range scoresOf(model, held) {
			mae += approx.Diff(score, held.Target[r]) / 500
		}
		if mae > 0.12 {
			t.Errorf("%d rows: a mean error of %v, want a tenth of the 1.2 without the first column", n, mae)
		}
	}
}

// Rare categories share a bin, which costs a model no more than one category does.
func TestSplitsDoNotListRareCategories(t *testing.T) {
	const frequent, all, rows = 6, 2000, 6000
	m := table.Memory{Columns: []table.Column{{Categories: make([]string, all)}}}
	for c := range all {
		m.Columns[0].Categories[c] = strconv.Itoa(10000 + c)
	}
	for r := range rows {
		x, y := float32(r/3%frequent), float32(r/3%frequent*7%5)
		if r%3 == 0 {
			x, y = float32(frequent+r/3%(all-frequent)), 1.5
		} else if r%30 == 1 {
			x, y = float32(math.NaN()), 30
		}
		m.Dense, m.Target = append(m.Dense, x), append(m.Target, y)
	}
	for _, sign := range []float32{1, -1} { // which decides the sides
		for r := range m.Target {
			m.Target[r] *= sign
		}
		model := alone(t, m, Options{Trees: 2, Rate: 1, Bins: frequent + 2})
		for _, tree := range model.forest.Trees {
			for _, n := range tree.Nodes {
				if len(n.Set) > frequent {
					t.Fatalf("a split lists %d categories, want %d at most", len(n.Set), frequent)
				}
			}
		}
		for r, score := range scoresOf(model, m) {
			if !approx.Close(float64(score), float64(m.Target[r]), 1e-3) {
				t.Fatalf("category %v gets %v, want %v", m.Dense[r], score, m.Target[r])
			}
		}
		if _, err := model.ONNX(); err != nil {
			t.Error(err)
		}
	}
}

func TestSamplesAndImportance(t *testing.T) {
	m := shape{Squared, 2000, 10, false}.make(1)
	o := Options{Trees: 20, Depth: 4, Bins: 32, SampleRows: 0.25, SampleColumns: 0.3}
	model, splits := alone(t, m, o), 0
	for i, tree := range model.forest.Trees {
		used := map[int32]bool{}
		for _, n := range tree.Nodes {
			used[n.Feature] = true
		}
		splits += len(tree.Nodes) / 2
		if len(used) > 3+1 || !approx.Close(tree.Nodes[0].Cover, 500, 0.15) {
			t.Errorf("tree %d has %v rows and the columns %v, want about 500 and three", i, tree.Nodes[0].Cover, used)
		}
	}
	all := model.Importance()
	for _, c := range all {
		splits -= c.Splits
		if c.Splits == 0 || c.Gain > all[2].Gain {
			t.Errorf("%+v, want some splits and less gain than %+v", c, all[2])
		}
	}
	o.Seed++
	if splits != 0 || reflect.DeepEqual(alone(t, m, o).forest, model.forest) {
		t.Errorf("%d splits are not counted, or another seed gives the same trees", splits)
	}
}

func TestTheTargetsUnitDoesNotMatter(t *testing.T) {
	for _, objective := range []string{Squared, Huber} {
		o := Options{Objective: objective, Trees: 5, Depth: 3}
		want := alone(t, shape{objective, 500, 5, false}.make(1), o).Metrics()["mae"]
		for _, unit := range []float32{0x1p-60, 0x1p60} {
			m := shape{objective, 500, 5, false}.make(1)
			for r := range m.Target {
				m.Target[r] *= unit
			}
			if got := alone(t, m, o).Metrics()["mae"] / float64(unit); !approx.Close(got, want, 1e-6) {
				t.Errorf("%s in units of %v: an error of %v, want %v", objective, unit, got, want)
			}
		}
	}
}

func TestSHAPValuesAddUpToTheScore(t *testing.T) {
	m := sparse(shape{Softmax, 200, 5, false}.make(1))
	model, values := alone(t, m, Options{Trees: 3}), make([]float64, 200*3*6)
	model.SHAP(table.Block{Rows: 200, Starts: m.Starts, Index: m.Index, Values: m.Values}, values)
	for i, score := range scoresOf(model, m) {
		sum := 0.0
		for _, v := range values[6*i:][:6] {
			sum += v
		}
		if !approx.Close(sum, float64(score), 1e-5) {
			t.Fatalf("score %d is %v, and its SHAP values add up to %v", i, score, sum)
		}
	}
}

func TestTheEngineComputesTheSameFromONNX(t *testing.T) {
	for _, objective := range []string{Squared, Softmax} {
		model, m := alone(t, shape{objective, 1000, 5, false}.make(1), Options{Trees: 5}), shape{objective, 300, 5, false}.make(2)
		m.Dense[0], m.Dense[5+2], m.Dense[10+1] = float32(math.NaN()), 6, float32(math.Inf(1)) // training has seen none of these
		graph, err := model.ONNX()
		if err != nil {
			t.Fatal(err)
		}
		loaded, err := engine.Load(graph)
		if err != nil {
			t.Fatal(err)
		}
		out, err := loaded.Run([]serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{300, 5}, Data: kernels.Of(m.Dense).Bytes}})
		if err != nil {
			t.Fatal(err)
		}
		got := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
		for i, want := range scoresOf(model, m) {
			if !approx.Close(float64(got[i]), float64(want), 1e-5) {
				t.Fatalf("%s: score %d is %v, want %v", objective, i, got[i], want)
			}
		}
	}
}

func TestBadInputIsNamed(t *testing.T) {
	other := tableOf(t, shape{Squared, 10, 6, false}.make(1))
	for _, c := range []struct {
		want, kind string
		o          Options
		change     func(m *table.Memory)
	}{
		{want: `objective "sqared" is unknown`, o: Options{Objective: "sqared"}},
		{want: "depth is 17", o: Options{Depth: 17}},
		{want: "leaves is 1", o: Options{Leaves: 1}},
		{want: "bins is 257", o: Options{Bins: 257}},
		{want: "rate is NaN", o: Options{Rate: math.NaN()}},
		{want: "l2 is -1", o: Options{L2: -1}},
		{want: "quantile is 0.9, but", o: Options{Quantile: 0.9}},
		{want: "quantile is 90", o: Options{Objective: Quantile, Quantile: 90}},
		{want: "can't keep a column increasing", o: Options{Objective: Quantile, Increasing: []string{"x0"}}},
		{want: "delta is 2", o: Options{Delta: 2}},
		{want: "no validation rows for early stopping", o: Options{Patience: 3}},
		{want: "has different columns", o: Options{Validation: other}},
		{want: `"x9" is set as increasing`, o: Options{Increasing: []string{"x9"}}},
		{want: `"x2" holds categories`, o: Options{Decreasing: []string{"x2"}}},
		{want: "for all 3 classes", kind: Softmax, o: Options{Increasing: []string{"x0"}}},
		{want: "needs two classes", kind: Softmax, o: Options{Objective: Logistic}},
		{want: "needs classes", o: Options{Objective: Logistic}},
		{want: "needs numbers", kind: Logistic, o: Options{Objective: Huber}},
		{want: "needs groups", o: Options{Objective: Rank}},
		{want: "has no target", change: func(m *table.Memory) { m.Target = nil }},
		{want: `only the class "no"`, kind: Logistic, change: func(m *table.Memory) { clear(m.Target) }},
		{want: "have the weight 0", change: func(m *table.Memory) { clear(m.Weight) }},
		{want: "the loss is not a number", change: func(m *table.Memory) { m.Target[0], m.Weight[0] = 3e38, 100 }},
		{want: "training row 1401: the objective rank needs grades", kind: Rank, change: func(m *table.Memory) { m.Target[1400] = 0.5 }},
		{want: "training row 1: the objective poisson", kind: Poisson, o: Options{Objective: Poisson}, change: func(m *table.Memory) { m.Target[0] = -1 }},
		{want: "no column but the target has a value", change: func(m *table.Memory) { m.Dense = slices.Repeat([]float32{float32(math.NaN())}, len(m.Dense)) }},
	} {
		m := shape{c.kind, 1500, 4, true}.make(1)
		if c.change != nil {
			c.change(&m)
		}
		if err := learntest.Try(t, 2, new(models).of(tableOf(t, m), c.o, usualBudget)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

func TestABadTargetIsNamedByItsRowBeforeTheSplit(t *testing.T) {
	for _, objective := range []string{Poisson, Rank} {
		for row := 1400; row < 1500; row += 21 {
			m := shape{objective, 1500, 4, false}.make(1)
			m.Target[row] = -1
			train, held := tableOf(t, m).Split(0.5, 1)
			err := learntest.Try(t, 2, new(models).of(train, Options{Objective: objective, Validation: held}, usualBudget))
			if want := "row " + strconv.Itoa(row+1) + ":"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", objective, err, want)
			}
		}
	}
}
