package input

import (
	"math"
	"math/rand/v2"
)

// A permutation is the sample order of an epoch. Every rank computes it independently. It equals the result of
// rand.Perm, but is faster for large data sets, where rand.Perm has a cache miss per element. The speedup comes
// from prefetching the next positions to swap, and from using 4-byte indices if possible.
type permutation struct {
	epoch int
	few   []uint32
	many  []int // used if indices do not fit in 32 bits

	source  rand.PCG
	random  *rand.Rand
	touched uint32 // keeps the compiler from removing the prefetch reads
}

// ahead is the number of swap positions that shuffle draws and prefetches at a time.
const ahead = 64

// shuffle computes the random order of the samples in an epoch, reusing o's memory if o is not nil.
func shuffle(o *permutation, samples int, seed uint64, epoch int) *permutation {
	if o == nil {
		o = &permutation{}
		o.random = rand.New(&o.source)
	}
	o.epoch = epoch
	o.source.Seed(seed, uint64(epoch))
	r := o.random
	if uint64(samples) > math.MaxUint32 {
		o.few, o.many = nil, r.Perm(samples)
		return o
	}
	o.many = nil
	if len(o.few) != samples {
		o.few = make([]uint32, samples)
	}
	p := o.few
	for i := range p {
		p[i] = uint32(i)
	}
	var swaps [ahead]uint32
	for i := samples - 1; i > 0; {
		n := min(ahead, i)
		for k := range n {
			swaps[k] = uint32(r.Uint64N(uint64(i-k) + 1))
			o.touched += p[swaps[k]]
		}
		for _, j := range swaps[:n] {
			p[i], p[j] = p[j], p[i]
			i--
		}
	}
	return o
}

// deal appends positions [lo, hi) of the permutation to the given slice.
func (o *permutation) deal(to []int, lo, hi int) []int {
	if o.many != nil {
		return append(to, o.many[lo:hi]...)
	}
	for _, s := range o.few[lo:hi] {
		to = append(to, int(s))
	}
	return to
}
