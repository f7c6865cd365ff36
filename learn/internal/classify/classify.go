// Package classify computes a classifier's log loss and AUC over a table that is distributed across ranks.
package classify

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/metric"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/exact"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// maxProbabilities bounds the rows × classes that every rank gathers for the AUC.
const maxProbabilities = 1 << 22

// A Scorer writes a classifier's raw scores for one block of rows, in row-major order: one logit per class, or only
// the logit of the second of two classes.
type Scorer func(block int, scores []float32)

// Measure adds prefix+"log_loss" and prefix+"auc" to metrics, unless they are undefined. blocks
// is this rank's share of t, and outputs is the number of scores per row. It is collective, and
// the result does not depend on the number of ranks.
//
// The AUC of a very large table comes from a sample of each frequent class's rows.
func Measure(s *worker.Session, t *table.Table, blocks []table.Block, outputs int, score Scorer, prefix string, metrics map[string]float64) error {
	return measure(s, t, blocks, outputs, score, prefix, metrics, maxProbabilities)
}

func measure(s *worker.Session, t *table.Table, blocks []table.Block, outputs int, score Scorer, prefix string, metrics map[string]float64, limit int) error {
	classes := max(outputs, 2)
	rates, err := sampleRates(s, t, blocks, classes, limit)
	if err != nil {
		return err
	}
	expected := 0.0
	for _, b := range blocks {
		for _, class := range b.Target {
			expected += rates[int(class)]
		}
	}
	sample := make([]float32, 0, int(expected)*(2+classes)) // per row: its class, its weight, and the probabilities
	var scores []float32
	probabilities, totals := make([]float32, classes), exact.New(2)
	err = ranks.Each(s, len(blocks), 1, func(block, _ int) {
		b := &blocks[block]
		scores = slices.Grow(scores[:0], b.Rows*outputs)[:b.Rows*outputs]
		score(block, scores)
		var loss, weight float64
		for i, class := range b.Target {
			w, rate := 1.0, rates[int(class)]
			if b.Weight != nil {
				w = float64(b.Weight[i])
			}
			softmax(probabilities, scores[i*outputs:][:outputs])
			loss += float64(w * metric.LogLoss(probabilities[int(class)]))
			weight += w
			if rate == 1 || uniform(b.First+i) < rate {
				sample = append(append(sample, class, float32(w/rate)), probabilities...)
			}
		}
		totals.Add(0, []float64{loss, weight})
	})
	if err != nil {
		return err
	}
	sums := make([]float64, 2)
	if err := totals.Total(s, sums); err != nil {
		return err
	}
	area, err := auc(s, sample, classes)
	if err != nil {
		return err
	}
	for name, value := range map[string]float64{"log_loss": sums[0] / sums[1], "auc": area} {
		if !math.IsNaN(value) {
			metrics[prefix+name] = value
		}
	}
	return nil
}

// sampleRates returns, for each class, the fraction of its rows to sample for the AUC. Each sampled row contributes
// one probability per class, and the rates keep the total number of probabilities roughly within limit. It is
// collective.
func sampleRates(s *worker.Session, t *table.Table, blocks []table.Block, classes, limit int) ([]float64, error) {
	rates := slices.Repeat([]float64{1}, classes)
	if t.Rows()*classes <= limit {
		return rates, nil
	}
	counts := make([]int64, classes)
	for _, b := range blocks {
		for _, class := range b.Target {
			counts[int(class)]++
		}
	}
	err := s.AllSum(kernels.Of(counts))
	for class, n := range counts {
		rates[class] = min(1, float64(max(limit/classes/classes, 1))/float64(n))
	}
	return rates, err
}

// uniform returns a number in [0, 1) that depends only on the row's number.
func uniform(row int) float64 {
	var random rand.PCG
	random.Seed(1, uint64(row))
	return float64(random.Uint64()>>11) / (1 << 53)
}

// softmax turns logits into probabilities. If there is only one logit, the classifier is binary and the logit is
// that of the second class.
func softmax(probabilities, logits []float32) {
	if len(logits) == 1 {
		odds := math.Exp(-float64(logits[0]))
		probabilities[0], probabilities[1] = float32(1/(1+1/odds)), float32(1/(1+odds))
		return
	}
	top, sum := float64(slices.Max(logits)), 0.0
	for k, logit := range logits {
		probabilities[k] = float32(math.Exp(float64(logit) - top))
		sum += float64(probabilities[k])
	}
	for k, p := range probabilities {
		probabilities[k] = float32(float64(p) / sum)
	}
}
