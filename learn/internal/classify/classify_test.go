package classify

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

func TestMetricsAreThoseOfAllRanksRows(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	m := table.Memory{Columns: []table.Column{{Name: "logit"}}, Classes: []string{"no", "yes"}}
	var rows []metric.Prediction
	var loss, weight float64
	for range 20000 {
		logit, w := float32(random.NormFloat64()-4), random.Float32()
		p, class := 1/(1+math.Exp(-float64(logit))), float32(1)
		if random.Float64() > p {
			p, class = 1-p, 0
		}
		m.Dense, m.Target, m.Weight = append(m.Dense, logit), append(m.Target, class), append(m.Weight, w)
		rows = append(rows, metric.Prediction{Score: logit, Weight: w, Positive: class == 1})
		loss, weight = loss-float64(w)*math.Log(p), weight+float64(w)
	}
	all, err := table.Of(m)
	if err != nil {
		t.Fatal(err)
	}
	measured := func(ranks, limit int) (got map[string]float64) {
		learntest.Run(t, ranks, func(s *worker.Session) error {
			blocks, err := all.Share(s)
			if err != nil {
				return err
			}
			metrics := map[string]float64{}
			if s.Rank() == 0 {
				got = metrics
			}
			return measure(s, all, blocks, 1, func(block int, scores []float32) { copy(scores, blocks[block].Dense) }, "", metrics, limit)
		})
		return got
	}
	for limit, tolerance := range map[int]float64{maxProbabilities: 1e-6, 16000: 0.01} {
		one, three := measured(1, limit), measured(3, limit)
		if !approx.Equal(one["auc"], metric.AUC(rows), tolerance) || !approx.Equal(one["log_loss"], loss/weight, 1e-6) || one["auc"] != three["auc"] {
			t.Errorf("limit %d: %v on 1 rank and %v on 3, want an AUC of %v and a log loss of %v", limit, one, three, metric.AUC(rows), loss/weight)
		}
	}
}
