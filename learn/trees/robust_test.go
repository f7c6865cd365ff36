package trees

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
)

func TestTheScaleOfWeightsDoesNotMatter(t *testing.T) {
	for _, objective := range []string{Squared, Quantile, Logistic, Softmax, Rank} {
		o := Options{Objective: objective, Trees: 4, Depth: 5}
		want := alone(t, shape{objective, 500, 5, true}.make(1), o).metrics["loss"]
		for _, unit := range []float32{0x1p-10, 0x1p-60, 0x1p40} {
			m := shape{objective, 500, 5, true}.make(1)
			for r := range m.Weight {
				m.Weight[r] *= unit
			}
			if got := alone(t, m, o).metrics["loss"]; !approx.Close(got, want, 1e-6) {
				t.Errorf("%s with weights times %v: a loss of %v, want %v", objective, unit, got, want)
			}
		}
	}
}

func TestAnOutlierDoesNotSpoilTheOtherRows(t *testing.T) {
	const rows = 2000
	for _, objective := range []string{Squared, Huber} {
		for _, outlier := range []float32{1e9, -1e13} {
			m := table.Memory{Columns: []table.Column{{Name: "x"}}}
			for r := range rows {
				x := 2 * math.Pi * float64(r) / rows
				m.Dense, m.Target = append(m.Dense, float32(x)), append(m.Target, float32(math.Sin(x)))
			}
			m.Target[3] = outlier
			scores, squares := scoresOf(alone(t, m, Options{Objective: objective}), m), 0.0
			for r := 20; r < rows; r++ { // the first rows share the outlier's bin
				squares += math.Pow(float64(scores[r]-m.Target[r]), 2)
			}
			if rmse := math.Sqrt(squares / rows); !(rmse < 0.01) {
				t.Errorf("%s with an outlier of %g: the other rows have an RMSE of %v, want less than 0.01", objective, outlier, rmse)
			}
		}
	}
}

func TestQuantileLeavesAreWeightedQuantiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	m := table.Memory{Columns: []table.Column{{Name: "x"}}}
	var sides [2][]float32 // each target as often as it weighs
	for r := range 3000 {
		side, weight := r%2, 1+random.IntN(3)
		y := float32(random.NormFloat64()*float64(1+4*side)) + float32(weight) - 2
		m.Dense, m.Target, m.Weight = append(m.Dense, float32(side)), append(m.Target, y), append(m.Weight, float32(weight))
		sides[side] = append(sides[side], slices.Repeat([]float32{y}, weight)...)
	}
	for _, level := range []float64{0.125, 0.875} {
		var got models
		for _, ranks := range []int{1, 3} {
			learntest.Run(t, ranks, got.of(tableOf(t, m), Options{Objective: Quantile, Quantile: level, Trees: 1, Rate: 1}, usualBudget))
		}
		got.alike(t, "quantile")
		scores := scoresOf(got.all[0], m)
		for side, targets := range sides {
			slices.Sort(targets)
			if want := targets[int(math.Ceil(level*float64(len(targets))))-1]; !approx.Close(float64(scores[side]), float64(want), 1e-5) {
				t.Errorf("quantile %v of side %d is %v, want %v", level, side, scores[side], want)
			}
		}
		if coverage := got.all[0].metrics["coverage"]; !approx.Equal(coverage, level, 0.002) {
			t.Errorf("quantile %v has the coverage %v", level, coverage)
		}
	}
}

func TestMetricsAreRightForTargetsOfAnySize(t *testing.T) {
	const rows = 200
	for _, objective := range []string{Squared, Huber, Quantile, Poisson} {
		for _, unit := range []float32{1e-36, 1e24, 1e35} {
			m := table.Memory{Columns: []table.Column{{Name: "x"}}}
			for r := range rows {
				m.Dense, m.Target = append(m.Dense, float32(r%2)), append(m.Target, unit*float32(1+r))
			}
			model := alone(t, m, Options{Objective: objective, Trees: 1})
			var sizes, squares, covered float64
			for r, score := range scoresOf(model, m) {
				prediction := float64(score)
				if objective == Poisson {
					prediction = math.Exp(prediction)
				}
				e := prediction - float64(m.Target[r])
				sizes += math.Abs(e)
				squares += e * e
				if e >= 0 {
					covered++
				}
			}
			wanted := map[string]float64{"mae": sizes / rows}
			switch objective {
			case Squared:
				wanted["rmse"] = math.Sqrt(squares / rows)
			case Quantile:
				wanted = map[string]float64{"coverage": covered / rows}
			}
			for name, want := range wanted {
				if got := model.metrics[name]; !approx.Equal(got/want, 1, 0.011) {
					t.Errorf("%s with targets times %v: %s is %v, want %v", objective, unit, name, got, want)
				}
			}
		}
	}
}
