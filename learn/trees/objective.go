package trees

import (
	"math"

	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/table"
)

// objective is the loss function for boosting, with the parameters that depend on the table's target.
type objective struct {
	name  string
	base  []float64 // each score before the first tree
	delta float64   // for Huber, the error at which the loss becomes linear
	level float64   // for Quantile, the level to predict
	bulk  bulk      // for Squared and Huber, set if the target has outliers
	limit float64   // of Squared: if not 0, rows with larger residuals get no gradient
}

func (o *objective) link() learn.Link {
	switch o.name {
	case Logistic:
		return learn.Logistic
	case Softmax:
		return learn.Softmax
	case Poisson:
		return learn.Exp
	}
	return learn.None
}

// second returns the name of the secondary metric, which is reported with the loss.
func (o *objective) second() string {
	switch o.name {
	case Logistic, Softmax:
		return "accuracy"
	case Rank:
		return "ndcg"
	case Quantile:
		return "coverage"
	}
	return "mae"
}

// largestStep returns the limit on what a leaf may add to a score. A limit is needed because the Newton step is
// unbounded when the hessian vanishes, as for a rare class.
func (o *objective) largestStep() float64 {
	if o.name == Squared || o.name == Huber || o.name == Quantile {
		return math.MaxFloat32
	}
	return 3
}

// tally holds a block's weighted sums of the loss and the secondary metric, and its total weight.
type tally struct{ loss, second, weight float64 }

// pair packs a gradient and a hessian into one int64, as two float32 values. Quantization later overwrites the same
// word with a histogram cell (see halves).
func pair(g, h float64) int64 {
	return int64(math.Float32bits(float32(g)))<<32 | int64(math.Float32bits(float32(h)))
}

func unpair(p int64) (g, h float64) {
	return float64(math.Float32frombits(uint32(p >> 32))), float64(math.Float32frombits(uint32(p)))
}

func weightOf(b *table.Block, row int) float64 {
	if b.Weight == nil {
		return 1
	}
	return float64(b.Weight[row])
}

// derive computes a block's loss, and writes the packed gradient and hessian of each score to pairs. scores and
// pairs are ordered by output, then row. scores excludes the base score.
func (o *objective) derive(b *table.Block, scores []float32, pairs []int64) tally {
	switch o.name {
	case Logistic:
		return logistic(b, o.base[0], scores, pairs)
	case Softmax:
		return softmax(b, o.base, scores, pairs)
	case Poisson:
		return poisson(b, o.base[0], scores, pairs)
	case Rank:
		return lambdas(b, scores, pairs)
	case Huber:
		return huber(b, o.base[0], o.delta, scores, pairs)
	case Quantile:
		return pinball(b, o.base[0], o.level, scores, pairs)
	}
	t := huber(b, o.base[0], math.Inf(1), scores, pairs)
	if o.limit > 0 {
		ignoreBeyond(o.limit, pairs[:b.Rows])
	}
	return t
}

// huber computes the Huber loss of a block and writes its gradients to pairs. It uses a hessian of 1 even beyond
// delta, where that is an upper bound on the true hessian.
func huber(b *table.Block, base, delta float64, scores []float32, pairs []int64) (t tally) {
	for i, y := range b.Target {
		w, e := weightOf(b, i), base-float64(y)+float64(scores[i])
		size, g := math.Abs(e), e
		loss := e * e
		if size > delta {
			g, loss = math.Copysign(delta, e), delta*(size+size-delta)
		}
		pairs[i] = pair(w*g, w)
		t.loss += float64(w * loss)
		t.second += float64(w * size)
		t.weight += w
	}
	return t
}

// poisson computes the Poisson negative log-likelihood of a block, without the term that depends only on the
// target, and writes its gradients to pairs. It doubles the hessian, which keeps steps safe when the predicted rate
// is far too low.
func poisson(b *table.Block, base float64, scores []float32, pairs []int64) (t tally) {
	for i, target := range b.Target {
		w, y, s := weightOf(b, i), float64(target), base+float64(scores[i])
		rate := exp(s)
		pairs[i] = pair(w*(rate-y), 2*w*rate)
		t.loss += float64(w * (rate - float64(y*s)))
		t.second += float64(w * math.Abs(rate-y))
		t.weight += w
	}
	return t
}

// logistic computes the binary cross-entropy of a block and writes its gradients to pairs. It does not branch on
// the class or the score, because such branches would be mispredicted.
func logistic(b *table.Block, base float64, scores []float32, pairs []int64) (t tally) {
	logs := logSum{product: 1}
	for i, y := range b.Target {
		w, sign := weightOf(b, i), float64(y+y-1)
		margin := float64(sign * (base + float64(scores[i])))
		wrong := float64(int64(math.Float64bits(margin) >> 63))
		e := exp(-math.Abs(margin))
		likely := 1 / (1 + e)
		unlikely := float64(e * likely)
		miss := float64(wrong*likely) + float64((1-wrong)*unlikely)
		pairs[i] = pair(-w*sign*miss, w*likely*unlikely)
		logs.add(1+e, w)
		t.loss -= float64(w * wrong * margin)
		t.second += float64(w * (1 - wrong))
		t.weight += w
	}
	t.loss += logs.total()
	return t
}

// softmax computes the multiclass cross-entropy of a block and writes its gradients to pairs. With k classes it
// scales the hessian by k/(k-1), as in algorithm 6 of Friedman 2001.
func softmax(b *table.Block, base []float64, scores []float32, pairs []int64) (t tally) {
	logs, p := logSum{product: 1}, make([]float64, len(base))
	factor := float64(len(base)) / float64(len(base)-1)
	for i, target := range b.Target {
		w, y, best := weightOf(b, i), int(target), 0
		for k := range p {
			if p[k] = base[k] + float64(scores[k*b.Rows+i]); p[k] > p[best] {
				best = k
			}
		}
		top, sum := p[best], 0.0
		t.loss += float64(w * (top - p[y]))
		for k := range p {
			p[k] = exp(p[k] - top)
			sum += p[k]
		}
		for k := range p {
			q := p[k] / sum
			g := q
			if k == y {
				g--
			}
			pairs[k*b.Rows+i] = pair(w*g, w*factor*q*(1-q))
		}
		logs.add(sum, w)
		if best == y {
			t.second += w
		}
		t.weight += w
	}
	t.loss += logs.total()
	return t
}
