package sweep

import (
	"math"
	"math/rand/v2"
	"slices"
)

// The tree-structured Parzen estimator (Bergstra et al. 2011, "Algorithms for Hyper-Parameter Optimization",
// section 4) fits one density to the best trials and one to the others. The next point is the candidate
// with the highest ratio of the two, which is the highest expected improvement. Kernels span all dimensions
// (Falkner et al. 2018, "BOHB", section 4.1), and better trials weigh more (Watanabe 2023, "Tree-Structured
// Parzen Estimator", section 3.2).
const (
	warmUp     = 10  // trials with a result before the model is asked
	goodShare  = 0.1 // of them
	mostGood   = 25
	candidates = 24
	priorShare = 1.0 // of an even density, in trials

	firstWidth = 0.14 // of the good trials' kernels; it falls with the root of the number of trials
	leastWidth = 0.03
	otherWidth = 0.6 // times that: wider kernels would drive the search out of a valley that has many trials
	anyItem    = 0.8 // the part of a kernel that is spread evenly over a list without an order
)

// promising is the model's choice among points that no trial has had; nil where it has none.
func (s *study) promising(random *rand.Rand) point {
	ranked := s.merit()
	if len(ranked) < warmUp || ranked[0].failed() {
		return nil
	}
	best := ranked[:min(int(math.Ceil(goodShare*float64(len(ranked)))), mostGood)]
	best = slices.DeleteFunc(best, (*trial).failed)
	width := max(firstWidth*math.Sqrt(warmUp/float64(len(ranked))), leastWidth)
	good, other := parzen{dims: s.space.dims, width: width}, parzen{dims: s.space.dims, width: width * otherWidth}
	for i, t := range best {
		good.add(t.point, 2*float64(len(best)-i)/float64(len(best)+1))
	}
	for _, t := range s.trials {
		if !slices.Contains(best, t) { // also those under way, so that free slots don't all try the same
			other.add(t.point, 1)
		}
	}
	var chosen point
	highest := 0.0
	for range candidates {
		p := good.draw(random)
		if ratio := good.density(p) / other.density(p); ratio > highest && !s.tried[s.space.key(p)] {
			chosen, highest = p, ratio
		}
	}
	return chosen
}

// merit orders the trials that have a result, the best first. Values of different rungs can't be compared:
// the first rung orders all, and each later one reorders its own trials among their places.
func (s *study) merit() []*trial {
	order, _ := s.standings(0)
	for rung := 1; rung < len(s.rungs); rung++ {
		better, _ := s.standings(rung)
		for i, t := range order {
			if len(t.values) > rung {
				order[i], better = better[0], better[1:]
			}
		}
	}
	for _, t := range s.trials {
		if t.failed() {
			order = append(order, t)
		}
	}
	return order
}

// parzen is a density over a space: an even one, and a kernel around each of some points.
type parzen struct {
	dims    []dimension
	width   float64 // the kernels' standard deviation
	points  []point
	weights []float64
	total   float64 // of the weights
}

func (m *parzen) add(p point, weight float64) {
	m.points, m.weights, m.total = append(m.points, p), append(m.weights, weight), m.total+weight
}

// widthIn is the kernels' width in a dimension: enough to reach the neighbours of an item.
func (m *parzen) widthIn(d dimension) float64 {
	if !d.ordered {
		return anyItem
	}
	return max(m.width, 0.4/d.size())
}

func (m *parzen) draw(random *rand.Rand) point {
	p := space{dims: m.dims}.anywhere(random)
	left := random.Float64() * (m.total + priorShare)
	k := slices.IndexFunc(m.weights, func(w float64) bool { left -= w; return left < 0 })
	if k < 0 {
		return p
	}
	for i, d := range m.dims {
		centre, width := m.points[k][i], m.widthIn(d)
		switch {
		case d.ordered:
			p[i] = d.centred(reflected(centre + width*random.NormFloat64()))
		case random.Float64() > width:
			p[i] = centre
		}
	}
	return p
}

// reflected folds a number into the interval from 0 to 1, as between two mirrors.
func reflected(u float64) float64 { return math.Abs(math.Remainder(u, 2)) }

func (m *parzen) density(p point) float64 {
	sum := priorShare
	for k, centre := range m.points {
		product := m.weights[k]
		for i, d := range m.dims {
			product *= kernel(d, m.widthIn(d), centre[i], p[i])
		}
		sum += product
	}
	return sum / (m.total + priorShare)
}

// kernel is the density at u of what draw makes of a centre.
func kernel(d dimension, width, centre, u float64) (density float64) {
	switch {
	case d.ordered:
		for _, image := range []float64{centre, -centre, 2 - centre} {
			z := (u - image) / width
			density += math.Exp(-z*z/2) / (width * math.Sqrt(2*math.Pi))
		}
		return density
	case d.choice(u) == d.choice(centre):
		return width + (1-width)*d.size()
	}
	return width
}
