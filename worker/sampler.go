package worker

import (
	"errors"
	"fmt"
)

// A Sampler defines which samples each step trains on. The global batch size is constant, so step t uses the same
// samples for any number of ranks. Each sample is used exactly once per epoch, in an order that is shuffled for
// each epoch from Seed.
type Sampler struct {
	Samples int // size of the data set; 0 means all of Data
	Batch   int // global batch size: samples per step over all ranks
	Epochs  int
	Seed    uint64
	// ScaleBatch makes Batch a per-rank size, so the global batch grows with the number of ranks. Each sample is
	// still used exactly once per epoch, even if the job is resized mid-epoch. Results then depend on the number of
	// ranks, and the learning rate should be scaled too (see Scaled).
	ScaleBatch bool
	// Data is the data set that Train reads from. If it is nil, pass a Row to Train instead. Two steps are
	// prefetched while one is computed.
	Data Data
	// Readers is the number of goroutines that read Data; 0 means 2.
	Readers int
}

// A Step is one rank's work for one training step.
type Step struct {
	Number  int   // number of steps applied before this one
	Epoch   int   // from 0
	Samples []int // this rank's share of the global batch; valid until the next step
	Weight  int   // samples in the global batch
	Again   bool  // the step is already applied, and is repeated only to finish the loop body
}

// Steps returns the total number of steps over all epochs, for use in a Schedule. With ScaleBatch it assumes one
// rank.
func (p Sampler) Steps() int {
	p, err := p.sized()
	if err != nil || p.check() != nil {
		return 0 // Session.Steps reports the error
	}
	return p.total(position{}, 1)
}

// check validates p.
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

// global returns the number of samples that a full step consumes in a job with size ranks.
func (p Sampler) global(size int) int {
	if p.ScaleBatch {
		return p.Batch * size
	}
	return p.Batch
}

// steps returns the number of steps for the given samples, including a final partial batch.
func (p Sampler) steps(samples, size int) int {
	b := p.global(size)
	return (samples + b - 1) / b
}

// rows returns the largest per-rank batch size.
func (p Sampler) rows(size int) int { return (p.global(size) + size - 1) / size }

// shares assigns samples to ranks, and caches the order of the current epoch.
type shares struct {
	Sampler
	from  position
	order *permutation
	mine  []int // this rank's samples in the current step
}

// newShares returns the shares for p. If possible, it reuses the epoch order cached in was, which is from an
// earlier session and may be nil.
func newShares(p Sampler, from position, was *shares) *shares {
	s := &shares{Sampler: p, from: from}
	if was != nil && was.Samples == p.Samples && was.Seed == p.Seed {
		s.order = was.order
	}
	return s
}

// step returns a rank's part of the global batch of step t. Parts differ in size by at most one sample. A spare
// rank, which belongs to no model replica, passes rank == size and gets no samples.
func (s *shares) step(t, rank, size int) Step {
	step := s.deal(s.mine[:0], t, rank, size)
	s.mine = step.Samples
	return step
}

// last returns this rank's part of the global batch of step t-1, when that batch is divided among the current
// ranks. weight is the number of samples in that batch.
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

// deal is like step, but appends the samples to mine.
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
