package worker

import (
	"cmp"
	"slices"
)

// parcel is a bucket of parameters that have one owner and follow each other in the backward pass.
type parcel struct {
	params []int
	size   int // in numbers
}

// parcelsOf cuts parameters into parcels of at most so many numbers, where one alone isn't larger.
func parcelsOf(sizes, order, owner []int, most int) (all []parcel) {
	for _, i := range order {
		if n := len(all); n == 0 || owner[all[n-1].params[0]] != owner[i] || all[n-1].size+sizes[i] > most {
			all = append(all, parcel{})
		}
		p := &all[len(all)-1]
		p.params, p.size = append(p.params, i), p.size+sizes[i]
	}
	return all
}

// lease is a parcel's stay in the window, the memory in which parcels take turns. Parameters come while
// the lease before theirs is in use. Gradients leave while the next ones are computed:
//
//	               forward     backward
//	parameters a   aaaa    ············aaaa     letters: in use
//	           b   ····bbbb········bbbb         dots: under way, or kept
//	           c       ····cccccccc
//	gradients  c               cccc····
//	           b                   bbbb····
type lease struct {
	parcel
	gradients   bool
	first, last int // instructions that use it
	from, until int // and during which it has its memory
	at          int // in the window
}

// travels is the instruction before which the lease's collective begins.
func (l *lease) travels() int {
	if l.gradients {
		return l.last + 1
	}
	return l.from
}

// itinerary is how the parcels of one pass travel. All ranks make the same one.
type itinerary struct {
	leases []lease // in the order of their collectives, which run one after the other
	halts  []halt  // before each instruction, and after the last
	window int     // numbers that it needs
	trains bool    // it has gradients
}

// halt is what happens between two instructions.
type halt struct {
	begun, ended int   // how many of the collectives are so
	arrive       []int // leases whose parameters are used from here on
}

func newItinerary(uses []Use, parcels []parcel) *itinerary {
	of := map[int]int{}
	for k, p := range parcels {
		for _, i := range p.params {
			of[i] = k
		}
	}
	gradients := gradientLeases(uses, parcels, of)
	t := &itinerary{leases: slices.Concat(parameterLeases(uses, parcels, of), gradients), halts: make([]halt, len(uses)+1), trains: len(gradients) > 0}
	t.window = lodgeLeases(t.leases)
	slices.SortStableFunc(t.leases, func(a, b lease) int { return cmp.Compare(a.travels(), b.travels()) })
	for k, l := range t.leases {
		t.halts[l.travels()].begun = k + 1
		if l.gradients {
			t.halts[l.until+1].ended = k + 1
			continue
		}
		h := &t.halts[l.first]
		h.ended, h.arrive = k+1, append(h.arrive, k)
	}
	return t
}

// parameterLeases keeps a parcel between two uses where at most one other comes meanwhile.
func parameterLeases(uses []Use, parcels []parcel, of map[int]int) (all []lease) {
	type recent struct{ lease, leases int } // a parcel's newest, and how many there were at its last use
	seen := map[int]recent{}
	for at, u := range uses {
		for _, i := range u.Params {
			r, ok := seen[of[i]]
			if !ok || len(all) > r.leases+1 && all[r.lease].last < at {
				l := lease{parcel: parcels[of[i]], first: at}
				if r.lease = len(all); r.lease > 0 {
					l.from = all[r.lease-1].first
				}
				all = append(all, l)
			}
			all[r.lease].last, all[r.lease].until = at, at
			seen[of[i]] = recent{r.lease, len(all)}
		}
	}
	return all
}

// gradientLeases has one for each parcel, which lasts until the next one is complete.
func gradientLeases(uses []Use, parcels []parcel, of map[int]int) (all []lease) {
	seen := map[int]int{}
	for at, u := range uses {
		for _, i := range u.Gradients {
			if _, ok := seen[of[i]]; !ok {
				seen[of[i]] = len(all)
				all = append(all, lease{parcel: parcels[of[i]], gradients: true, first: at, from: at})
			}
			all[seen[of[i]]].last = at
		}
	}
	slices.SortStableFunc(all, func(a, b lease) int { return cmp.Compare(a.last, b.last) })
	for k := range all {
		all[k].until = len(uses) - 1
		if k+1 < len(all) {
			all[k].until = all[k+1].last
		}
	}
	return all
}

// lodgeLeases gives each lease, the largest first, the lowest place that is free while it lasts. It returns
// how many numbers that takes.
func lodgeLeases(leases []lease) (size int) {
	const line = 16 // numbers of a cache line
	slices.SortStableFunc(leases, func(a, b lease) int { return cmp.Compare(b.size, a.size) })
	var beside []lease
	for k := range leases {
		l := &leases[k]
		beside = beside[:0]
		for _, other := range leases[:k] {
			if other.from <= l.until && l.from <= other.until {
				beside = append(beside, other)
			}
		}
		slices.SortFunc(beside, func(a, b lease) int { return cmp.Compare(a.at, b.at) })
		for _, other := range beside {
			if l.at+l.size > other.at {
				l.at = max(l.at, (other.at+other.size+line-1)/line*line)
			}
		}
		size = max(size, l.at+l.size)
	}
	return size
}
