package classify

import (
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// Many scores tie, the last of four classes does not occur, and rank 0 of several has no rows.
func TestAUCHasTheBitsOfClassAUC(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct{ classes, ranks int }{{2, 1}, {2, 3}, {4, 4}} {
		var labels []int
		var weights, probabilities []float32
		samples := make([][]float32, c.ranks)
		for range 500 {
			label, weight, rank := random.IntN(min(c.classes, 3)), random.Float32(), min(1+random.IntN(3), c.ranks-1)
			for range c.classes {
				probabilities = append(probabilities, float32(random.IntN(50))/49)
			}
			labels, weights = append(labels, label), append(weights, weight)
			samples[rank] = append(append(samples[rank], float32(label), weight), probabilities[len(probabilities)-c.classes:]...)
		}
		want := metric.ClassAUC(probabilities, c.classes, labels, weights)
		learntest.Run(t, c.ranks, func(s *worker.Session) error {
			got, err := auc(s, samples[s.Rank()], c.classes)
			if got != want {
				t.Errorf("%d classes, rank %d of %d: the AUC is %v, want %v", c.classes, s.Rank(), c.ranks, got, want)
			}
			return err
		})
	}
}
