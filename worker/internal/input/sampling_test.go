package input

import (
	"slices"
	"testing"
)

func TestSamplerIsAPartition(t *testing.T) {
	for _, p := range []Sampling{
		{Samples: 100, Batch: 8, Epochs: 3, Seed: 1},
		{Samples: 7, Batch: 64, Epochs: 2},
		{Samples: 64, Batch: 3, Epochs: 2, Seed: 9},
		{Samples: 50, Batch: 4, Epochs: 2, ScaleBatch: true},
	} {
		for _, size := range []int{1, 2, 3, 4, 7, 16} {
			per := p.steps(p.Samples, size)
			for epoch := range p.Epochs {
				var all []int
				for i := range per {
					var ofStep, weight int
					for rank := range size {
						step := NewShares(p, Position{}, nil).Step(epoch*per+i, rank, size)
						if len(step.Samples) > p.Rows(size) {
							t.Fatalf("%+v on %d: a share of %d, compiled for %d rows", p, size, len(step.Samples), p.Rows(size))
						}
						if step.Epoch != epoch {
							t.Fatalf("%+v: step %d is of epoch %d, want %d", p, step.Number, step.Epoch, epoch)
						}
						all = append(all, step.Samples...)
						ofStep, weight = ofStep+len(step.Samples), step.Weight
					}
					if ofStep != weight {
						t.Fatalf("%+v on %d: weight %d for %d samples", p, size, weight, ofStep)
					}
				}
				slices.Sort(all)
				if len(all) != p.Samples || len(slices.Compact(all)) != p.Samples {
					t.Fatalf("%+v on %d ranks, epoch %d: not every sample exactly once", p, size, epoch)
				}
			}
		}
	}
}

func TestStepSamplesDoNotDependOnWorldSize(t *testing.T) {
	p := Sampling{Samples: 1000, Batch: 60, Epochs: 2, Seed: 5}
	for t0 := range p.Total(Position{}, 1) {
		want := NewShares(p, Position{}, nil).Step(t0, 0, 1).Samples
		for _, size := range []int{2, 5, 8} {
			var got []int
			for rank := range size {
				got = append(got, NewShares(p, Position{}, nil).Step(t0, rank, size).Samples...)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("step %d on %d ranks: %v, want %v", t0, size, got, want)
			}
		}
	}
}

func TestEachEpochIsShuffled(t *testing.T) {
	s := NewShares(Sampling{Samples: 100, Batch: 100, Epochs: 2, Seed: 3}, Position{}, nil)
	a := slices.Clone(s.Step(0, 0, 1).Samples)
	b := s.Step(1, 0, 1).Samples
	if slices.Equal(a, b) {
		t.Fatal("two epochs have the same order")
	}
}

// A repeated step has the same samples as before, redistributed over the remaining ranks.
func TestRepeatedStepHasTheSameSamples(t *testing.T) {
	for _, p := range []Sampling{{Samples: 23, Batch: 5, Epochs: 3, Seed: 7}, {Samples: 10, Batch: 10, Epochs: 2}, {Samples: 3, Batch: 8, Epochs: 2}} {
		from := Position{}
		for step := range p.Total(from, 4) {
			var want, got []int
			weight := 0
			for rank := range 4 {
				s := NewShares(p, from, nil).Step(step, rank, 4)
				want, weight = append(want, s.Samples...), s.Weight
			}
			for rank := range 3 {
				got = append(got, NewShares(p, from, nil).Previous(step+1, weight, rank, 3)...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%+v: step %d again has %v, want %v", p, step, got, want)
			}
		}
	}
}
