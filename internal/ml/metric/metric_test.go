package metric

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// pairs is the definition of AUC, in quadratic time.
func pairs(rows []Prediction) float64 {
	var won, all float64
	for _, p := range rows {
		for _, n := range rows {
			if !p.Positive || n.Positive {
				continue
			}
			w := float64(p.Weight) * float64(n.Weight)
			all += w
			if p.Score > n.Score {
				won += w
			} else if p.Score == n.Score {
				won += w / 2
			}
		}
	}
	return won / all
}

func TestAUCCountsPairsInAnyOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, levels := range []int{1, 3, 1000} {
		rows := make([]Prediction, 300)
		for i := range rows {
			rows[i] = Prediction{Score: float32(r.IntN(levels)), Weight: float32(math.Exp(9 * r.NormFloat64())), Positive: r.IntN(4) == 0}
		}
		want, got := pairs(rows), AUC(rows)
		if !approx.Equal(got, want, 1e-12) {
			t.Errorf("%d distinct scores: AUC = %v, want %v", levels, got, want)
		}
		r.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		if again := AUC(rows); again != got {
			t.Errorf("%d distinct scores: AUC = %v after shuffling, %v before", levels, again, got)
		}
	}
}

func TestUndefinedAUCIsNaN(t *testing.T) {
	nan := float32(math.NaN())
	for name, got := range map[string]float64{
		"no rows":        AUC(nil),
		"one class":      AUC([]Prediction{{0, 1, true}, {1, 1, true}}),
		"a NaN score":    AUC([]Prediction{{0, 1, true}, {nan, 1, true}, {1, 1, false}}),
		"one of 3 occur": ClassAUC([]float32{1, 0, 0, 0, 1, 0}, 3, []int{1, 1}, nil),
	} {
		if !math.IsNaN(got) {
			t.Errorf("%s: AUC = %v, want NaN", name, got)
		}
	}
}

func TestClassAUCAveragesTheClassesThatOccur(t *testing.T) {
	probabilities := []float32{
		0.6, 0.3, 0.1,
		0.2, 0.5, 0.3,
		0.4, 0.5, 0.1,
	}
	// Class 0 wins 1 of its 4 weighted pairs. Class 1 wins 1 and ties 3. Class 2 does not occur.
	got := ClassAUC(probabilities, 3, []int{0, 0, 1}, []float32{1, 3, 1})
	if want := (1.0/4 + 2.5/4) / 2; got != want {
		t.Errorf("AUC = %v, want %v", got, want)
	}
}

func TestLogLossIsFinite(t *testing.T) {
	for p, want := range map[float32]float64{0: 23 * math.Ln2, 0.25: 2 * math.Ln2} {
		if got := LogLoss(p); !approx.Equal(got, want, 1e-12) {
			t.Errorf("LogLoss(%v) = %v, want %v", p, got, want)
		}
	}
}
