package linear

import (
	"cmp"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// A Loss is a loss function of a row's target y and its raw score z.
type Loss string

// The losses.
const (
	// Squared is (z − y)²/2.
	Squared Loss = "squared"
	// Logistic is binary cross-entropy, where z is the logit of the second class.
	Logistic Loss = "logistic"
	// Softmax is multiclass cross-entropy, with one score per class.
	Softmax Loss = "softmax"
	// Poisson is half the Poisson deviance, eᶻ − y − y·(z − log y).
	Poisson Loss = "poisson"
	// Huber is Squared up to |z − y| = Delta, and Delta·(|z − y| − Delta/2) beyond.
	Huber Loss = "huber"
)

// ParseLoss returns the loss with the given name. The empty name lets Fit choose.
func ParseLoss(name string) (Loss, error) {
	switch l := Loss(name); l {
	case "", Squared, Logistic, Softmax, Poisson, Huber:
		return l, nil
	}
	return "", fmt.Errorf("unknown loss %q: want squared, logistic, softmax, poisson or huber", name)
}

// Classifies reports whether l is a classification loss.
func (l Loss) Classifies() bool { return l == Logistic || l == Softmax }

// suiting returns the loss to use for target, or an error if l does not suit it.
func (l Loss) suiting(target table.Column) (Loss, error) {
	classes := len(target.Categories)
	switch {
	case classes == 0 && l.Classifies():
		return l, matrix.Refuse("the loss %s needs classes, and the target %q was read as numbers: "+
			"read it as classes, or choose squared, poisson or huber", l, target.Name)
	case classes == 0:
		return cmp.Or(l, Squared), nil
	case l != "" && !l.Classifies():
		return l, matrix.Refuse("the loss %s needs numbers, and the target %q was read as %d classes: "+
			"read it as numbers, or choose softmax", l, target.Name, classes)
	case classes > 2 && l == Logistic:
		return l, matrix.Refuse("the loss logistic needs 2 classes, and the target %q has %d: choose softmax", target.Name, classes)
	case classes == 2:
		return cmp.Or(l, Logistic), nil
	}
	return Softmax, nil
}

// derive returns the weighted sum of the losses of the rows in b, and computes its derivatives. On entry z holds
// the rows' raw scores without the intercept. On return it holds the derivatives of the sum with respect to those
// scores. The intercept is passed separately and added in float64, because targets may be far from 0. delta is the
// threshold of the Huber loss.
func (l Loss) derive(t *matrix.Thread, b *table.Block, z []float32, intercept []float64, delta float64) (sum float64) {
	switch l {
	case Logistic:
		return logistic(t, b, z, intercept[0])
	case Softmax:
		return softmax(t, b, z, intercept)
	}
	for i, score := range z {
		w, y, score := matrix.Weight(b, i), float64(b.Target[i]), float64(score)+intercept[0]
		slope := score - y
		loss := slope * slope / 2
		switch {
		case w == 0:
			loss, slope = 0, 0
		case l == Poisson:
			slope = math.Exp(score) - y
			loss = slope
			if y > 0 {
				loss -= y * (score - math.Log(y))
			}
		case l == Huber && math.Abs(slope) > delta:
			loss, slope = delta*(math.Abs(slope)-delta/2), math.Copysign(delta, slope)
		}
		sum += w * loss
		z[i] = float32(w * slope)
	}
	return sum
}

// minLogit is the lower clamp for a score relative to the largest score. Below it, derivatives would be denormal,
// which is slow.
const minLogit = -50

func logistic(t *matrix.Thread, b *table.Block, z []float32, intercept float64) (sum float64) {
	n := len(z)
	spare := matrix.Grown(&t.Spare, 2*n)
	odds, logs := spare[:n], spare[n:]
	for i, score := range z {
		odds[i] = float32(max(-math.Abs(float64(score)+intercept), minLogit))
	}
	vec.Exp(odds, odds)
	vec.Affine(logs, odds, 1, 1)
	vec.Log(logs, logs)
	for i, score := range z {
		sign := 1 - 2*float64(b.Target[i])
		wrong, e := sign*(float64(score)+intercept), float64(odds[i]) // wrong is the logit of the other class
		share := [2]float64{1, e}[math.Float64bits(wrong)>>63]
		w := matrix.Weight(b, i)
		sum += w * ((wrong+math.Abs(wrong))/2 + log1p(odds[i], logs[i]))
		z[i] = float32(w * sign * share / (1 + e))
	}
	return sum
}

// log1p returns log(1 + x), accurately even for small x. The second argument must be log(float32(1 + x)). log1p
// corrects it for the bits of x that were lost in that addition.
func log1p(x, rounded float32) float64 {
	sum := 1 + x
	return float64(rounded) + float64((x-(sum-1))/sum)
}

func softmax(t *matrix.Thread, b *table.Block, z []float32, intercept []float64) (sum float64) {
	k := len(intercept)
	for i := range b.Rows {
		row, top := z[i*k:][:k], float32(math.Inf(-1))
		for c := range row {
			row[c] += float32(intercept[c])
			top = max(top, row[c])
		}
		sum += matrix.Weight(b, i) * (float64(top) - float64(row[int(b.Target[i])]))
		for c := range row {
			row[c] = max(row[c]-top, minLogit)
		}
	}
	vec.Exp(z, z)
	spare := matrix.Grown(&t.Spare, 2*b.Rows)
	others, logs := spare[:b.Rows], spare[b.Rows:]
	for i := range b.Rows {
		row, total := z[i*k:][:k], 0.0
		for _, e := range row {
			total += float64(e)
		}
		w, class := matrix.Weight(b, i), int(b.Target[i])
		own := w * (float64(row[class]) - total) / total
		vec.Scale(row, row, float32(w/total))
		row[class], others[i] = float32(own), float32(total-1)
	}
	vec.Affine(logs, others, 1, 1)
	vec.Log(logs, logs)
	for i := range b.Rows {
		sum += matrix.Weight(b, i) * log1p(others[i], logs[i])
	}
	return sum
}
