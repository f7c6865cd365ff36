package worker

import (
	"math"
	"math/rand/v2"
)

// permutation is the order in which an epoch uses the samples: every rank draws it anew for itself,
// in each epoch and where it has just been started. It is the one that rand.Perm draws, but
// that waits for the memory at each number where there are many: the places that are to be
// swapped next are touched together, and samples are numbers of 4 bytes where that suffices.
type permutation struct {
	epoch int
	few   []uint32
	many  []int // where there are more samples than few can tell apart

	source  rand.PCG
	random  *rand.Rand
	touched uint32 // means nothing: it has the compiler read the places
}

// ahead is how many places are touched at once.
const ahead = 64

// shuffle draws the order of an epoch, in the memory of that of an epoch before, if any.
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
	var places [ahead]uint32
	for i := samples - 1; i > 0; {
		n := min(ahead, i)
		for k := range n {
			places[k] = uint32(r.Uint64N(uint64(i-k) + 1))
			o.touched += p[places[k]]
		}
		for _, j := range places[:n] {
			p[i], p[j] = p[j], p[i]
			i--
		}
	}
	return o
}

// deal appends what is from lo to hi.
func (o *permutation) deal(to []int, lo, hi int) []int {
	if o.many != nil {
		return append(to, o.many[lo:hi]...)
	}
	for _, s := range o.few[lo:hi] {
		to = append(to, int(s))
	}
	return to
}
