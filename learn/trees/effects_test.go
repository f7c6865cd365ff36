package trees

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/worker"
)

const stores = 400

// wideTable has two columns of 400 categories and a number x in (-1, 1). signal gets x and each
// category's effect, which is standard normal. The target is the signal plus noise of 0.1.
func wideTable(objective string, rows int, seed uint64, signal func(a, b, x float64) float64) table.Memory {
	names, effects, fixed := make([]string, stores), make([]float64, 2*stores), rand.New(rand.NewPCG(1, 1))
	for i := range names {
		names[i], effects[i], effects[stores+i] = fmt.Sprint(1000+i), fixed.NormFloat64(), fixed.NormFloat64()
	}
	m := table.Memory{Columns: []table.Column{{Name: "a", Categories: names}, {Name: "b", Categories: names}, {Name: "x"}}}
	random := rand.New(rand.NewPCG(seed, 2))
	for row := range rows {
		a, b, x := random.IntN(stores), random.IntN(stores), 2*random.Float64()-1
		y := signal(effects[a], effects[stores+b], x) + random.NormFloat64()/10
		switch objective {
		case Logistic:
			m.Classes, y = []string{"no", "yes"}, min(max(math.Ceil(y), 0), 1)
		case Softmax:
			m.Classes, y = []string{"low", "mid", "top"}, min(max(math.Ceil(y+0.5), 0), 2)
		case Rank:
			m.Group, y = append(m.Group, int32(row/20)), min(max(math.Round(2*y), 0), 4)
		}
		m.Dense, m.Target = append(m.Dense, float32(a), float32(b), float32(x)), append(m.Target, float32(y))
	}
	return m
}

func first(a, _, _ float64) float64 { return a }

func TestTreesLearnFromAllCategoriesOfAWideColumn(t *testing.T) {
	for _, c := range []struct {
		name, objective string
		signal          func(a, b, x float64) float64
		metric          string
		most            float64
	}{
		{"one column", Squared, first, "val_rmse", 0.15},
		{"two columns", Squared, func(a, b, _ float64) float64 { return a + b }, "val_rmse", 0.25},
		{"beside a stronger number", Squared, func(a, _, x float64) float64 { return a + math.Copysign(10, math.Round(x)) }, "val_mae", 0.2},
		{"no effect on average", Squared, func(a, _, x float64) float64 { return a * math.Copysign(1, x) }, "val_mae", 0.43},
		{"median", Quantile, first, "val_loss", 0.07},
		{"two classes", Logistic, first, "val_log_loss", 0.15},
		{"three classes", Softmax, first, "val_log_loss", 0.25},
		{"ranking", Rank, first, "val_loss", 0.04},
	} {
		held := tableOf(t, wideTable(c.objective, 2000, 2, c.signal))
		model := alone(t, wideTable(c.objective, 6000, 1, c.signal), Options{Objective: c.objective, Trees: 25, Rate: 0.25, Depth: 4, Validation: held})
		if got := model.metrics[c.metric]; !(got > 0 && got < c.most) {
			t.Errorf("%s: %s is %v, want less than %v", c.name, c.metric, got, c.most)
		}
	}
}

func TestNoiseAndIDsGetNoEffects(t *testing.T) {
	for seed := range uint64(6) {
		objective := []string{Squared, Logistic, Rank}[seed%3]
		m := wideTable(objective, 3000, seed, func(_, _, x float64) float64 { return x })
		m.Columns[1].Categories = make([]string, len(m.Target))
		for row := range m.Target {
			m.Columns[1].Categories[row], m.Dense[3*row+1] = fmt.Sprint(10000+row), float32(row)
		}
		if model := alone(t, m, Options{Trees: 1}); model.effects != nil {
			t.Errorf("%s, seed %d: column %d has an effect", objective, seed, model.effects[0].column)
		}
	}
}

// A row's effects must not depend on its own target, or the trees would trust them too much.
func TestEffectsDoNotLeakTheTarget(t *testing.T) {
	random, noise := rand.New(rand.NewPCG(5, 5)), []float64{}
	all := tableOf(t, wideTable(Squared, 2000, 1, func(a, _, _ float64) float64 {
		noise = append(noise, random.NormFloat64())
		return a + noise[len(noise)-1]
	}))
	learntest.Run(t, 1, func(s *worker.Session) error {
		f, err := newFitter(newExecutor(s), all, Options{Objective: Squared}.filled(), usualBudget)
		if err == nil {
			f, err = f.withEffects()
		}
		if err != nil || len(f.effects) != 1 {
			return fmt.Errorf("want one effect (error: %v)", err)
		}
		blocks, err := f.table.Share(s)
		covariance := 0.0
		for _, b := range blocks {
			for row := range b.Rows {
				covariance += float64(b.Dense[4*row+3]) * noise[b.First+row] / 2000
			}
		}
		if !(math.Abs(covariance) < 0.06) { // an estimate from all rows has 1/6
			t.Errorf("a row's effect and its own noise have the covariance %v, want 0", covariance)
		}
		return err
	})
}

func TestEffectsAreTheSameOnAnyRanks(t *testing.T) {
	for seed, objective := range []string{Softmax, Rank} {
		m := wideTable(objective, 4000, 1, func(a, b, x float64) float64 { return a + b*x })
		if objective == Rank {
			m = sparse(m)
		}
		training, held := tableOf(t, m).Split(0.2, 1)
		o := Options{Trees: 4, Depth: 3, Validation: held}
		var got models
		learntest.Run(t, 1, got.of(training, o, usualBudget))
		learntest.Run(t, 3, got.of(training, o, usualBudget))
		learntest.Disturbed(t, uint64(seed), got.of(training, o, usualBudget))
		got.alike(t, objective)
		if got.all[0].effects == nil {
			t.Errorf("%s: there are no effects", objective)
		}
	}
}

func TestEffectsAreHiddenBehindTheTablesColumns(t *testing.T) {
	signal := func(a, b, _ float64) float64 { return a + b/2 }
	model, m := alone(t, wideTable(Softmax, 4000, 1, signal), Options{Trees: 3}), wideTable(Softmax, 100, 2, signal)
	m.Dense[0], m.Dense[3+1] = float32(math.NaN()), stores+7
	graph, err := model.ONNX()
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := engine.Load(graph)
	if err != nil {
		t.Fatal(err)
	}
	out, err := loaded.Run([]serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{100, 3}, Data: kernels.Of(m.Dense).Bytes}})
	if err != nil {
		t.Fatal(err)
	}
	got, values := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data}), make([]float64, 100*3*4)
	model.SHAP(table.Block{Rows: 100, Dense: m.Dense}, values)
	for i, want := range scoresOf(model, m) {
		v := values[4*i:]
		if sum := v[0] + v[1] + v[2] + v[3]; !approx.Close(float64(got[i]), float64(want), 1e-5) || !approx.Close(sum, float64(want), 1e-5) {
			t.Fatalf("score %d is %v; ONNX has %v, and its SHAP values add up to %v", i, want, got[i], sum)
		}
	}
	if !reflect.DeepEqual(scoresOf(model, sparse(m)), scoresOf(model, m)) {
		t.Error("sparse rows get other scores than dense ones")
	}
	if all := model.Importance(); len(model.effects) < 2 || len(all) != 3 || !(all[0].Gain > all[1].Gain && all[1].Gain > all[2].Gain) {
		t.Errorf("%d effects and the importance %+v, want a before b before x", len(model.effects), all)
	}
}
