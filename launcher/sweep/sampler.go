package sweep

import "math/rand/v2"

// Samplers returns the names of the sampling algorithms. The first is the default.
func Samplers() []string { return []string{"tpe", "random"} }

// maxDraws is the maximum number of random samples taken to find a hyperparameter combination that no trial has
// used. It matters when nearly all combinations have been tried.
const maxDraws = 100_000

// draw samples the hyperparameter values for the next trial. The result depends only on the seed and the study's
// state.
func (s *study) draw() point {
	random := rand.New(rand.NewPCG(s.Seed, uint64(len(s.trials))))
	if s.Sampler == "tpe" {
		if p := s.promising(random); p != nil {
			return p
		}
	}
	p := s.space.anywhere(random)
	for i := 0; i < maxDraws && s.tried[s.space.key(p)]; i++ {
		p = s.space.anywhere(random)
	}
	return p
}

// anywhere samples a point uniformly from the search space.
func (s space) anywhere(random *rand.Rand) point {
	p := make(point, len(s.dims))
	for i, d := range s.dims {
		p[i] = d.centred(random.Float64())
	}
	return p
}

// centred snaps a position u in [0, 1] to the center of the subinterval that belongs to its list item. For a
// numeric range, it returns u unchanged.
func (a *axis) centred(u float64) float64 {
	if a.choices == nil {
		return u
	}
	return (float64(a.choice(u)) + 0.5) / a.size()
}
