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
	warmUp     = 10  // trials that must have a result before the model is used
	goodShare  = 0.1 // fraction of those trials that count as good
	maxGood    = 25
	candidates = 24
	priorShare = 1.0 // weight of the uniform prior, in trials

	firstWidth = 0.14 // initial kernel width for good trials; shrinks with the square root of the trial count
	leastWidth = 0.03
	otherWidth = 0.6 // relative width for the other trials; wider kernels would push the search out of a well-sampled valley
	anyItem    = 0.8 // fraction of a kernel that is spread uniformly over an unordered list
)

// promising uses TPE to choose the hyperparameters of the next trial. It returns the untried candidate with the
// highest expected improvement, or nil if there are too few results or no such candidate.
func (s *study) promising(random *rand.Rand) point {
	ranked := s.merit()
	if len(ranked) < warmUp || ranked[0].failed() {
		return nil
	}
	best := ranked[:min(int(math.Ceil(goodShare*float64(len(ranked)))), maxGood)]
	best = slices.DeleteFunc(best, (*trial).failed)
	width := max(firstWidth*math.Sqrt(warmUp/float64(len(ranked))), leastWidth)
	good, other := parzen{dims: s.space.dims, width: width}, parzen{dims: s.space.dims, width: width * otherWidth}
	for i, t := range best {
		good.add(t.point, 2*float64(len(best)-i)/float64(len(best)+1))
	}
	for _, t := range s.trials {
		if !slices.Contains(best, t) { // include running trials, so that free slots don't all try the same point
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

// merit returns the trials in order for TPE, best first, with failed trials last. It omits trials that have no
// result yet.
//
// Values from different ASHA rungs are not comparable. So all trials are first sorted by their values at the first
// rung. Then, for each later rung, the trials that reached it are sorted among themselves by their values there,
// while the other trials keep their positions.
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

// parzen is a Parzen (kernel density) estimator over the search space: a mixture of a uniform prior and one kernel
// per point.
type parzen struct {
	dims    []dimension
	width   float64 // the kernels' standard deviation
	points  []point
	weights []float64
	total   float64 // sum of the weights
}

func (m *parzen) add(p point, weight float64) {
	m.points, m.weights, m.total = append(m.points, p), append(m.weights, weight), m.total+weight
}

// widthIn returns the kernel's bandwidth in dimension d. For discrete ordered values, it is wide enough to reach
// the neighboring values. For an unordered list, it is the probability of picking an item uniformly.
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

// reflected folds u into [0, 1] by reflecting it at the boundaries.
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

// kernel returns the density at position u of one Parzen kernel in dimension d. It matches the distribution that
// parzen.draw samples from.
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
