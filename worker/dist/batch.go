package dist

import "math/rand/v2"

// Batch is this rank's share of one step.
type Batch struct {
	// Start and End delimit the samples: Start <= i < End. Every batch has the full size.
	Start, End int
	// Epoch counts from 0 in each loop, and Step from 0 through all loops. Both are the same on all ranks.
	Epoch, Step int
	// Rand depends only on the epoch and the batch. Noise that is drawn from it is the same when a step is
	// repeated, on whichever rank.
	Rand *rand.Rand
	// Discarded reports that this pass does not change the weights. It is either the trial pass that
	// compares the ranks' data, or it fills a rank for which the epoch's last step has no batch. In both cases
	// the batch is rank 0's.
	Discarded bool

	order *order
}

// Shuffled returns the samples of this batch in a shuffled epoch, for use instead of Start and End. The order
// changes with each epoch, and is the same on all ranks and in every run. The caller must not modify the slice.
func (b Batch) Shuffled() []int {
	o := b.order
	if o.samples == nil {
		o.samples = rand.New(rand.NewPCG(mix(uint64(o.epoch)), 0)).Perm(o.length)
	}
	return o.samples[b.Start:b.End:b.End]
}

// order is an epoch's permutation of the samples. It is drawn when a batch first asks for it.
type order struct {
	epoch   int // of the job
	length  int
	samples []int
}

// batches returns the number of batches in an epoch.
func (p progress) batches() int { return p.Samples / p.BatchSize }

// busy returns the number of ranks that have a batch in the next step.
func (p progress) busy(ranks int) int { return min(ranks, p.batches()-p.Batch) }

// advance returns the position after the next step.
func (p progress) advance(ranks int) progress {
	p.Step, p.Ranks = p.Step+1, ranks
	p.Batch += p.busy(ranks)
	if p.Batch == p.batches() {
		p.Epoch, p.Batch = p.Epoch+1, 0
	}
	return p
}

// key returns the seed for the random numbers of a batch.
func (p progress) key(index int) uint64 {
	return mix(mix(uint64(p.EpochsBefore+p.Epoch)) + uint64(index))
}

// mix is the output function of SplitMix64. It turns consecutive numbers into unrelated seeds.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }
