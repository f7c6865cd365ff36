package input

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The order must equal that of rand.Perm, so that a job started with one version of gorun can resume with another.
func TestOrderIsThatOfPerm(t *testing.T) {
	var reused *permutation
	for _, samples := range []int{1, 2, 3, ahead - 1, ahead, ahead + 1, ahead + 2, 1000, 100_003} {
		for epoch := range 3 {
			want := rand.New(rand.NewPCG(7, uint64(epoch))).Perm(samples)
			reused = shuffle(reused, samples, 7, epoch)
			for _, o := range []*permutation{reused, shuffle(nil, samples, 7, epoch)} {
				if got := o.deal(nil, 0, samples); !slices.Equal(got, want) {
					t.Errorf("epoch %d of %d samples is not in the order of rand.Perm", epoch, samples)
				}
			}
		}
	}
}

// A session reuses the previous session's sample order if that order still applies.
func TestOrderIsKept(t *testing.T) {
	p := Sampling{Samples: 100, Batch: 10, Epochs: 2, Seed: 3}
	was := NewShares(p, Position{}, nil)
	was.Step(3, 0, 2)
	s := NewShares(p, Position{}, was)
	s.Step(3, 0, 4)
	if s.order != was.order {
		t.Error("the order was shuffled again within an epoch")
	}
	for _, other := range []Sampling{{Samples: 100, Batch: 10, Seed: 4}, {Samples: 99, Batch: 10, Seed: 3}} {
		got, want := NewShares(other, Position{}, was), NewShares(other, Position{}, nil)
		if !slices.Equal(got.Step(3, 0, 1).Samples, want.Step(3, 0, 1).Samples) {
			t.Errorf("%v reuses the order of another sampling", other)
		}
	}
}

func TestNextEpochsOrderAllocatesNothing(t *testing.T) {
	o, epoch := shuffle(nil, 1000, 1, 0), 0
	if n := testing.AllocsPerRun(20, func() { epoch++; shuffle(o, 1000, 1, epoch) }); n > 0 {
		t.Errorf("shuffle allocated %v times", n)
	}
}

func BenchmarkShuffle(b *testing.B) {
	for b.Loop() {
		shuffle(nil, 16<<20, 1, 0)
	}
}
