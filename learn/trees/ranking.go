package trees

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

const (
	bestGrade = 31
	// measuredPlaces is the cutoff k of the reported NDCG@k.
	measuredPlaces = 10
	// learntPlaces is LambdaMART's truncation level: a pair of rows contributes a gradient only if one of them is
	// ranked within this many top positions. The cost of a group is then linear in its rows.
	learntPlaces = 32
)

// ranker holds the scratch memory for computing the LambdaMART gradients of one ranking group at a time.
type ranker struct {
	order              []int     // the rows, the highest score first
	gains, ideal, g, h []float64 // indexed by position in the ranking
	discounts          []float64
}

// lambdas computes the LambdaMART gradients (Burges 2010, "From RankNet to LambdaRank to LambdaMART"). The loss is
// 1 - NDCG. A group has the weight of its first row, and a group with no relevant rows counts as perfect.
func lambdas(b *table.Block, scores []float32, pairs []int64) (t tally) {
	var r ranker
	for first, end := 0, 0; first < b.Rows; first = end {
		for end < b.Rows && b.Group[end] == b.Group[first] {
			end++
		}
		w := weightOf(b, first)
		r.sort(b.Target[first:end], scores[first:end])
		ndcg := 1.0
		if best := r.dcg(r.ideal, measuredPlaces); best > 0 {
			ndcg = r.dcg(r.gains, measuredPlaces) / best
		}
		scale := w * r.pull(scores[first:end])
		for place, row := range r.order {
			pairs[first+row] = pair(scale*r.g[place], scale*r.h[place])
		}
		t.loss += float64(w * (1 - ndcg))
		t.second += float64(w * ndcg)
		t.weight += w
	}
	return t
}

// sort prepares r for one query's rows, given their relevance labels (grades) and current scores. It orders the
// rows by descending score.
func (r *ranker) sort(grades, scores []float32) {
	r.order, r.gains, r.g, r.h = r.order[:0], r.gains[:0], r.g[:0], r.h[:0]
	for row := range grades {
		r.order, r.g, r.h = append(r.order, row), append(r.g, 0), append(r.h, 0)
	}
	for place := len(r.discounts); place < len(grades); place++ {
		r.discounts = append(r.discounts, math.Ln2/log(float64(place+2)))
	}
	// Break ties with the lower grade first, so that a file sorted by grade gains no advantage.
	slices.SortFunc(r.order, func(a, b int) int {
		return cmp.Or(cmp.Compare(scores[b], scores[a]), cmp.Compare(grades[a], grades[b]), a-b)
	})
	for _, row := range r.order {
		r.gains = append(r.gains, float64(int64(1)<<int(grades[row])-1))
	}
	r.ideal = append(r.ideal[:0], r.gains...)
	slices.Sort(r.ideal)
	slices.Reverse(r.ideal)
}

// dcg returns the discounted cumulative gain (DCG) of gains, truncated to the top places positions.
func (r *ranker) dcg(gains []float64, places int) (sum float64) {
	for place, gain := range gains[:min(places, len(gains))] {
		sum += float64(gain * r.discounts[place])
	}
	return sum
}

// pull computes the LambdaMART gradients and hessians of one query's rows, and adds them to r.g and r.h. Each pair
// of rows is weighted by the change in NDCG from swapping them. pull returns a normalization factor for r.g and r.h
// that keeps queries with many pairs from dominating.
func (r *ranker) pull(scores []float32) float64 {
	best, total := r.dcg(r.ideal, learntPlaces), 0.0
	spread := scores[r.order[0]] != scores[r.order[len(r.order)-1]]
	for i := range min(learntPlaces, len(r.order)) {
		for j := i + 1; j < len(r.order); j++ {
			if r.gains[i] == r.gains[j] {
				continue
			}
			better, worse := i, j
			if r.gains[i] < r.gains[j] {
				better, worse = j, i
			}
			lead := float64(scores[r.order[better]]) - float64(scores[r.order[worse]])
			swap := (r.gains[better] - r.gains[worse]) * (r.discounts[i] - r.discounts[j]) / best
			if spread { // close pairs are the ones that a tree can swap
				swap /= 0.01 + math.Abs(lead)
			}
			p := 1 / (1 + exp(lead))
			g := float64(swap * p)
			h := float64(g * (1 - p))
			r.g[better], r.g[worse] = r.g[better]-g, r.g[worse]+g
			r.h[better], r.h[worse] = r.h[better]+h, r.h[worse]+h
			total += g + g
		}
	}
	if total < 1e-9 {
		return math.Log2E
	}
	return log(1+total) * math.Log2E / total
}
