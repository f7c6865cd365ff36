package worker

import (
	"errors"
	"fmt"
)

// Sampler says which samples a step consumes. The global batch is constant: step t consumes
// the same samples whatever the number of ranks, each sample exactly once an epoch, in an
// order drawn anew for each epoch from Seed.
type Sampler struct {
	Samples int // size of the data set; 0 means all of Data
	Batch   int // samples a step, over all ranks
	Epochs  int
	Seed    uint64
	// ScaleBatch makes Batch a number a rank: the global batch grows with the world. Each
	// sample is still used exactly once an epoch, also where the world changes in the middle
	// of one. The trajectory depends on the world's size: scale the rate too (see Scaled).
	ScaleBatch bool
	// Data is where Train reads the samples from, unless it is told how to read a row. Two
	// steps are read while one is computed.
	Data Data
	// Readers is the number of goroutines that read Data; 0 means 2.
	Readers int
}

// Step is one step's work for one rank.
type Step struct {
	Number  int   // steps applied before this one
	Epoch   int   // from 0
	Samples []int // this rank's share of the global batch; valid until the next step
	Weight  int   // samples in the global batch
	Again   bool  // it was applied before, and comes for the rest of the loop's body
}

// Steps is how many steps all epochs have, for a Schedule. With ScaleBatch, that holds for one rank.
func (p Sampler) Steps() int {
	p, err := p.sized()
	if err != nil || p.check() != nil {
		return 0 // Session.Steps says what is wrong
	}
	return p.total(position{}, 1)
}

// check says what is wrong with p, if anything.
func (p Sampler) check() error {
	if p.Data != nil && p.Samples == 0 {
		return BadInput(errors.New("sampler: its Data has no samples: check its file, and that a Split takes a share between 0 and 1"))
	}
	for _, f := range []struct {
		name  string
		value int
	}{{"Samples", p.Samples}, {"Batch", p.Batch}, {"Epochs", p.Epochs}} {
		if f.value < 1 {
			return BadInput(fmt.Errorf("sampler: %s is %d; it must be at least 1", f.name, f.value))
		}
	}
	if p.Readers < 0 {
		return BadInput(fmt.Errorf("sampler: Readers is %d; it must be at least 1, or 0 for %d", p.Readers, usualReaders))
	}
	return nil
}

// global is the number of samples a full step consumes in a world of size ranks.
func (p Sampler) global(size int) int {
	if p.ScaleBatch {
		return p.Batch * size
	}
	return p.Batch
}

// steps is how many it takes to use so many samples, with a last, shorter one.
func (p Sampler) steps(samples, size int) int {
	b := p.global(size)
	return (samples + b - 1) / b
}

// rows is the largest share a rank can get.
func (p Sampler) rows(size int) int { return (p.global(size) + size - 1) / size }

// shares deals out samples, remembering the order of the epoch it is in.
type shares struct {
	Sampler
	from  position
	order *permutation
	mine  []int // of the step
}

// newShares deals out p's samples. was is what a session before has dealt from, nil for
// nothing: within an epoch the order is still the same.
func newShares(p Sampler, from position, was *shares) *shares {
	s := &shares{Sampler: p, from: from}
	if was != nil && was.Samples == p.Samples && was.Seed == p.Seed {
		s.order = was.order
	}
	return s
}

// step is step number t's share of rank. Shares of one step differ by at most one sample.
// A spare, whose rank is size, has none.
func (s *shares) step(t, rank, size int) Step {
	step := s.deal(s.mine[:0], t, rank, size)
	s.mine = step.Samples
	return step
}

// last is this rank's share of the samples before step t: those of the step that came before it, dealt
// out anew where a rank was lost.
func (s *shares) last(t, weight, rank, size int) []int {
	epoch, end, _ := s.find(s.from, t, size)
	if end == 0 {
		epoch, end = epoch-1, s.Samples
	}
	if epoch < 0 || weight > end {
		return nil
	}
	if s.order == nil || s.order.epoch != epoch {
		s.order = shuffle(s.order, s.Samples, s.Seed, epoch)
	}
	return s.order.deal(nil, end-weight+weight*rank/size, end-weight+weight*min(rank+1, size)/size)
}

// deal is step with its samples appended to mine.
func (s *shares) deal(mine []int, t, rank, size int) Step {
	epoch, lo, _ := s.find(s.from, t, size)
	if s.order == nil || s.order.epoch != epoch {
		s.order = shuffle(s.order, s.Samples, s.Seed, epoch)
	}
	hi := min(lo+s.global(size), s.Samples)
	n := hi - lo
	mine = s.order.deal(mine, lo+n*rank/size, lo+n*min(rank+1, size)/size)
	return Step{Number: t, Epoch: epoch, Weight: n, Samples: mine}
}
