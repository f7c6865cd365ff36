package worker

import "testing"

// A spot is the progress of a job whose batch grows with its number of ranks. It is a reference implementation,
// which simply advances one step at a time.
type spot struct {
	account
	epoch, used int
}

// next returns the spot after one more step on size ranks.
func (s spot) next(p Sampler, size int) spot {
	hi := min(s.used+p.Batch*size, p.Samples)
	s.consume(shuffle(nil, p.Samples, p.Seed, s.epoch).deal(nil, s.used, hi))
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

// TestABatchThatGrowsUsesEverySampleOnce changes the number of ranks at regular intervals.
func TestABatchThatGrowsUsesEverySampleOnce(t *testing.T) {
	p := Sampler{Samples: 53, Batch: 2, Epochs: 5, Seed: 4, ScaleBatch: true}
	for _, worlds := range [][]int{{1, 2, 3, 4}, {7, 1}, {2, 2, 30, 1, 5}} {
		for every := 1; every < 9; every++ {
			from, there := position{}, spot{}
			used := map[int]int{}
			for step := 0; there.epoch < p.Epochs; step++ {
				size := worlds[step/every%len(worlds)]
				from = p.moved(from, step, size, 0)
				s := newShares(p, from, nil)
				epoch, at, done := p.find(from, step, size)
				if epoch != there.epoch || at != there.used || (done == 0) != (at == 0) {
					t.Fatalf("worlds %v, %d steps each: step %d begins in epoch %d after %d samples (step %d), want %d after %d", worlds, every, step, epoch, at, done, there.epoch, there.used)
				}
				weight := 0
				for rank := range size {
					share := s.step(step, rank, size)
					for _, sample := range share.Samples {
						used[sample]++
					}
					weight += len(share.Samples)
				}
				there = there.next(p, size)
				if ends := done+1 == p.ofEpoch(from, epoch, size); ends != (there.used == 0) {
					t.Fatalf("step %d of %d in its epoch, and %d samples are used", done+1, p.ofEpoch(from, epoch, size), there.used)
				}
				if over := step+1 == p.total(from, size); over != (there.epoch == p.Epochs) {
					t.Fatalf("step %d of %d, and epoch %d is next", step+1, p.total(from, size), there.epoch)
				}
				if there.used > 0 {
					continue
				}
				for sample := range p.Samples {
					if used[sample] != epoch+1 {
						t.Fatalf("sample %d was used %d times in %d epochs", sample, used[sample], epoch+1)
					}
				}
			}
		}
	}
}

func TestTheRateFollowsAWorldThatHasGrown(t *testing.T) {
	p := Sampler{Samples: 1000, Batch: 1, Epochs: 9, ScaleBatch: true}
	rate := Scaled(Constant(0.5))
	at := position{}
	expect := func(step int, want float64) {
		t.Helper()
		if got := rate.at(step, at.ranks(step, 4)); got != want {
			t.Errorf("rate of step %d = %g, want %g", step, got, want)
		}
	}
	at = p.moved(at, 0, 2, 4)
	expect(0, 1)
	at = p.moved(at, 10, 4, 4)
	for k, want := range []float64{1, 1.25, 1.5, 1.75, 2, 2} {
		expect(10+k, want)
	}
	shrunk := p.moved(at, 11, 1, 4)
	at = shrunk
	expect(11, 0.5)
	at = p.moved(p.moved(position{World: 2, Ranks: 2}, 12, 4, 4), 14, 5, 4) // grow again before the ramp has finished
	expect(14, 1.5)
	expect(18, 2.5)
	if at = p.moved(at, 14, 4, 4); rate.at(14, at.ranks(14, 4)) != 1.5 {
		t.Errorf("a world in which no step was done has changed the rate: %+v", at)
	}
	constant := Schedule(func(_, size int) float64 { return []float64{0, 3, 5, 5}[size] })
	if got := constant.at(0, 1.5); got != 4 {
		t.Errorf("between the rates of 1 and 2 ranks: %g, want 4", got)
	}
}
