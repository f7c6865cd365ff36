// Package metric scores a classifier's predictions. Training reports and the promotion gate
// both use it, so that they agree on the same rows.
package metric

import (
	"cmp"
	"math"
	"slices"
)

// A Prediction holds a classifier's score for one row and one class, with the row's true label and weight. It is
// the input of AUC.
type Prediction struct {
	Score    float32 // a probability, or anything that rises with it
	Weight   float32 // at least 0; 1 where rows have no weights
	Positive bool    // whether the row belongs to the class
}

// AUC returns the area under the ROC curve: the weighted share of (positive, negative) pairs
// in which the positive row has the higher score, with ties counted as half. It is NaN if a
// score is NaN, or if the positive or the negative rows have no weight.
//
// AUC sorts rows in place. The result does not depend on their order, to the last bit.
func AUC(rows []Prediction) float64 {
	slices.SortFunc(rows, func(a, b Prediction) int {
		if a.Score != b.Score {
			return cmp.Compare(a.Score, b.Score)
		}
		return cmp.Compare(a.Weight, b.Weight)
	})
	var area, positives, negatives float64
	for len(rows) > 0 {
		score := rows[0].Score
		if math.IsNaN(float64(score)) {
			return math.NaN()
		}
		var p, n float64 // the weights of the rows that tie at this score
		for ; len(rows) > 0 && rows[0].Score == score; rows = rows[1:] {
			if rows[0].Positive {
				p += float64(rows[0].Weight)
			} else {
				n += float64(rows[0].Weight)
			}
		}
		area += float64(p * (negatives + n/2)) // the conversion prevents a fused multiply-add
		positives += p
		negatives += n
	}
	return area / (positives * negatives)
}

// ClassAUC returns the AUC of a classifier of at least two classes. probabilities is
// (rows, classes), labels holds each row's class, and weights may be nil.
//
// With two classes it is the AUC of class 1. With more it is the unweighted mean of the
// one-vs-rest AUCs (scikit-learn's "ovr" and "macro") of the classes that occur in labels.
// It is NaN if fewer than two classes occur.
func ClassAUC(probabilities []float32, classes int, labels []int, weights []float32) float64 {
	rows := make([]Prediction, len(labels))
	first := 0
	if classes == 2 {
		first = 1
	}
	var sum, counted float64
	for class := first; class < classes; class++ {
		occurs := false
		for i, label := range labels {
			rows[i] = Prediction{Score: probabilities[i*classes+class], Weight: 1, Positive: label == class}
			if weights != nil {
				rows[i].Weight = weights[i]
			}
			occurs = occurs || rows[i].Positive && rows[i].Weight > 0
		}
		if occurs {
			sum += AUC(rows)
			counted++
		}
	}
	return sum / counted
}

// LogLoss returns the loss of a row whose true class was given this probability. As in
// scikit-learn, the probability is clipped at float32's epsilon, so that one confident
// mistake does not make a mean infinite.
func LogLoss(probability float32) float64 {
	const epsilon = 0x1p-23
	return -math.Log(min(max(float64(probability), epsilon), 1-epsilon))
}
