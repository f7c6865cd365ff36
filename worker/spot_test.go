package worker

import (
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/worker/internal/input"
)

// A spot is the progress of a job whose batch grows with its number of ranks. It is a reference implementation,
// which simply advances one step at a time.
type spot struct {
	account
	epoch, used int
}

// next returns the spot after one more step on size ranks.
func (s spot) next(p Sampler, size int) spot {
	hi := min(s.used+p.Batch*size, p.Samples)
	order := rand.New(rand.NewPCG(p.Seed, uint64(s.epoch))).Perm(p.Samples)
	s.consume(order[s.used:hi])
	s.used = hi
	if hi == p.Samples {
		s.epoch, s.used = s.epoch+1, 0
	}
	return s
}

// spots records a job's progress by step count and generation, because the samples of a step depend on the
// generations that ran the earlier steps.
type spots map[[2]int]spot

// enter returns the spot at which generation gen starts, given the number of steps done. That is where the latest
// earlier generation was after the same number of steps.
func (m spots) enter(steps, gen int) spot {
	var s spot
	for g := 1; g <= gen && steps > 0; g++ {
		if there, ok := m[[2]int{steps, g}]; ok {
			s = there
		}
	}
	m[[2]int{steps, gen}] = s
	return s
}

func (m spots) apply(p Sampler, steps, gen, size int) spot {
	s := m[[2]int{steps, gen}].next(p, size)
	m[[2]int{steps + 1, gen}] = s
	return s
}

func TestTheRateFollowsAWorldThatHasGrown(t *testing.T) {
	p := Sampler{Samples: 1000, Batch: 1, Epochs: 9, ScaleBatch: true}
	rate := Scaled(Constant(0.5))
	at := input.Position{}
	expect := func(step int, want float64) {
		t.Helper()
		if got := rate.at(step, at.RateRanks(step, 4)); got != want {
			t.Errorf("rate of step %d = %g, want %g", step, got, want)
		}
	}
	at = p.sampling().Resized(at, 0, 2, 4)
	expect(0, 1)
	at = p.sampling().Resized(at, 10, 4, 4)
	for k, want := range []float64{1, 1.25, 1.5, 1.75, 2, 2} {
		expect(10+k, want)
	}
	shrunk := p.sampling().Resized(at, 11, 1, 4)
	at = shrunk
	expect(11, 0.5)
	at = p.sampling().Resized(p.sampling().Resized(input.Position{World: 2, Ranks: 2}, 12, 4, 4), 14, 5, 4) // grow again before the ramp has finished
	expect(14, 1.5)
	expect(18, 2.5)
	if at = p.sampling().Resized(at, 14, 4, 4); rate.at(14, at.RateRanks(14, 4)) != 1.5 {
		t.Errorf("a world in which no step was done has changed the rate: %+v", at)
	}
	constant := Schedule(func(_, size int) float64 { return []float64{0, 3, 5, 5}[size] })
	if got := constant.at(0, 1.5); got != 4 {
		t.Errorf("between the rates of 1 and 2 ranks: %g, want 4", got)
	}
}
