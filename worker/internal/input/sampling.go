package input

// A Sampling defines which samples each step trains on. Its fields have the same meaning as in worker.Sampler, and the
// counts must be at least 1.
type Sampling struct {
	Samples    int // size of the data set
	Batch      int // samples per step over all ranks, or per rank with ScaleBatch
	Epochs     int
	Seed       uint64
	ScaleBatch bool
}

// A Share is one rank's part of a step's global batch.
type Share struct {
	Number  int   // number of steps applied before this one
	Epoch   int   // from 0
	Samples []int // this rank's samples; valid until the next step
	Weight  int   // samples in the global batch
}

// global returns the number of samples that a full step consumes in a job with size ranks.
func (p Sampling) global(size int) int {
	if p.ScaleBatch {
		return p.Batch * size
	}
	return p.Batch
}

// steps returns the number of steps for the given samples, including a final partial batch.
func (p Sampling) steps(samples, size int) int {
	b := p.global(size)
	return (samples + b - 1) / b
}

// Rows returns the largest per-rank batch size.
func (p Sampling) Rows(size int) int { return (p.global(size) + size - 1) / size }

// Shares assigns samples to ranks, and caches the order of the current epoch.
type Shares struct {
	Sampling
	From    Position // where the job was when its size last changed
	order   *permutation
	samples []int // this rank's samples in the current step
}

// NewShares returns a [Shares] that divides the samples of p among the ranks, counting steps from the given
// position. If possible, it reuses the shuffled epoch order of was, which is the Shares of an earlier session or
// nil.
func NewShares(p Sampling, from Position, was *Shares) *Shares {
	s := &Shares{Sampling: p, From: from}
	if was != nil && was.Samples == p.Samples && was.Seed == p.Seed {
		s.order = was.order
	}
	return s
}

// Step returns a rank's part of the global batch of step t. Parts differ in size by at most one sample. A spare
// rank, which belongs to no model replica, passes rank == size and gets no samples.
func (s *Shares) Step(t, rank, size int) Share {
	step := s.deal(s.samples[:0], t, rank, size)
	s.samples = step.Samples
	return step
}

// Previous returns this rank's part of the global batch of step t-1, when that batch is divided among the current
// ranks. weight is the number of samples in that batch.
func (s *Shares) Previous(t, weight, rank, size int) []int {
	epoch, end, _ := s.Find(s.From, t, size)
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

// deal is like Step, but appends to the given slice.
func (s *Shares) deal(samples []int, t, rank, size int) Share {
	epoch, lo, _ := s.Find(s.From, t, size)
	if s.order == nil || s.order.epoch != epoch {
		s.order = shuffle(s.order, s.Samples, s.Seed, epoch)
	}
	hi := min(lo+s.global(size), s.Samples)
	n := hi - lo
	samples = s.order.deal(samples, lo+n*rank/size, lo+n*min(rank+1, size)/size)
	return Share{Number: t, Epoch: epoch, Weight: n, Samples: samples}
}
