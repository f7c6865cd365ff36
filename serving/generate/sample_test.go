package generate

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func TestDraws(t *testing.T) {
	p := []float64{0.1, 0.4, 0.05, 0.25, 0.2}
	for _, c := range []struct {
		choice
		want []float64 // but for a factor
	}{
		{choice{}, []float64{0, 1, 0, 0, 0}},
		{choice{temperature: 1e-5}, []float64{0, 1, 0, 0, 0}},
		{choice{temperature: 1}, p},
		{choice{temperature: 0.5}, []float64{100, 1600, 25, 625, 400}},
		{choice{temperature: 1e300}, []float64{1, 1, 1, 1, 1}},
		{choice{temperature: 1, topK: 2}, []float64{0, 40, 0, 25, 0}},
		{choice{temperature: 1, topK: 9, topP: 1}, p},
		{choice{temperature: 1, minP: 0.45}, []float64{0, 40, 0, 25, 20}},
		{choice{temperature: 1, topP: 0.7}, []float64{0, 40, 0, 25, 20}},
		{choice{temperature: 1, topP: 1e-300}, []float64{0, 1, 0, 0, 0}},
		{choice{temperature: 1, topK: 3, topP: 0.7}, []float64{0, 40, 0, 25, 0}},
	} {
		const draws = 10000
		c.random = rand.New(rand.NewPCG(3, 3))
		var s sampler
		got, logits, sum := make([]float64, len(p)), make([]float32, len(p)), 0.0
		for range draws {
			for i := range p {
				logits[i] = float32(100 + math.Log(p[i]))
			}
			got[s.draw(logits, c.choice)]++
		}
		for _, w := range c.want {
			sum += w
		}
		for i, w := range c.want {
			w /= sum
			if !approx.Equal(got[i], draws*w, 4*math.Sqrt(draws*w*(1-w))) {
				t.Errorf("%+v: token %d came %g times, want %.0f", c.choice, i, got[i], draws*w)
			}
		}
	}
}

func TestLikeliestAreThoseOfSorting(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	order := func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.token, b.token))
	}
	for range 1000 {
		all := make([]candidate, 1+r.IntN(50))
		for i := range all {
			all[i] = candidate{float32(1 + r.IntN(9)), int32(i)}
		}
		sorted := slices.SortedFunc(slices.Values(all), order)
		for _, measure := range []func([]candidate) float64{count, mass} {
			enough, n := float64(r.IntN(int(measure(all))+3)), 1
			for n < len(all) && measure(sorted[:n]) < enough {
				n++
			}
			got := likeliest(slices.Clone(all), enough, measure)
			slices.SortFunc(got, order)
			if !slices.Equal(got, sorted[:n]) {
				t.Fatalf("%g of %v: %v, want %v", enough, all, got, sorted[:n])
			}
		}
	}
}
