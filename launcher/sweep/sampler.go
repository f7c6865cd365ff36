package sweep

import "math/rand/v2"

// Samplers are the ways to choose a trial's values; the first is the default.
func Samplers() []string { return []string{"tpe", "random"} }

// mostDraws bounds the search for a point that no trial has had, where nearly all are taken.
const mostDraws = 100_000

// draw is the point of the next trial. It depends only on the seed and on what the study knows.
func (s *study) draw() point {
	random := rand.New(rand.NewPCG(s.Seed, uint64(len(s.trials))))
	if s.Sampler == "tpe" {
		if p := s.promising(random); p != nil {
			return p
		}
	}
	p := s.space.anywhere(random)
	for i := 0; i < mostDraws && s.tried[s.space.key(p)]; i++ {
		p = s.space.anywhere(random)
	}
	return p
}

// anywhere draws a point with equal chances.
func (s space) anywhere(random *rand.Rand) point {
	p := make(point, len(s.dims))
	for i, d := range s.dims {
		p[i] = d.centred(random.Float64())
	}
	return p
}

// centred is the middle of the list's item at u, and u itself in a range.
func (a *axis) centred(u float64) float64 {
	if a.choices == nil {
		return u
	}
	return (float64(a.choice(u)) + 0.5) / a.size()
}
