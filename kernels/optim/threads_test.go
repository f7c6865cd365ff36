package optim

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
)

func TestSameBitsForAnyThreads(t *testing.T) {
	const n = 200_003
	r := rand.New(rand.NewPCG(1, 2))
	initial := make([]float32, 4*n)
	for i := range initial {
		initial[i] = r.Float32()
	}
	paralleltest.SameBits(t, "four updates", func() []float32 {
		all := slices.Clone(initial)
		p, g, m, v := all[:n], all[n:2*n], all[2*n:3*n], all[3*n:]
		SGD{Factor: 1, Rate: 0.1}.Update(p, g)
		Momentum{Factor: 1, Momentum: 0.9, Fresh: 1, Rate: 0.1}.Update(p, g, m)
		Adam{Factor: 1, Keep: 1, Rate: 0.1, Moments: Moments{0.9, 0.1, 0.99, 0.01, 1, 1, 1e-8}}.Update(p, g, m, v)
		Adaptive{Factor: 1, Beta: 0.9, Fresh: 0.1, Epsilon: 1e-8, Rate: 0.1}.Update(p, g, v)
		return all
	})
}
