package fsdp

import (
	"cmp"
	"slices"
)

// A paramGroup is a set of parameters that FSDP broadcasts and reduces together. They have the same owner and are
// consecutive in the backward pass.
type paramGroup struct {
	params []int
	size   int // in elements
}

// groupParams divides the parameters in order into groups. The last argument is the maximum number of elements per
// group. A parameter that exceeds it gets its own group.
func groupParams(sizes, order, owner []int, most int) (all []paramGroup) {
	for _, i := range order {
		if n := len(all); n == 0 || owner[all[n-1].params[0]] != owner[i] || all[n-1].size+sizes[i] > most {
			all = append(all, paramGroup{})
		}
		p := &all[len(all)-1]
		p.params, p.size = append(p.params, i), p.size+sizes[i]
	}
	return all
}

// A lease is a period during which a paramGroup occupies the window, a buffer that all groups share. Parameters are
// fetched while the previous lease is in use. Gradients are reduced while the next ones are computed:
//
//	               forward     backward
//	parameters a   aaaa    ············aaaa     letters: in use
//	           b   ····bbbb········bbbb         dots: in transit, or retained
//	           c       ····cccccccc
//	gradients  c               cccc····
//	           b                   bbbb····
type lease struct {
	paramGroup
	gradients   bool
	first, last int // first and last instruction that use it
	from, until int // instructions during which it occupies memory
	at          int // offset in the window
}

// startsAt returns the index of the instruction before which l's parameter broadcast or gradient all-reduce starts.
func (l *lease) startsAt() int {
	if l.gradients {
		return l.last + 1
	}
	return l.from
}

// A passSchedule plans the FSDP communication of one pass. All ranks compute the same schedule.
type passSchedule struct {
	leases     []lease     // in the order of their collectives, which run sequentially
	syncPoints []syncPoint // one before each instruction, and one after the last
	window     int         // required window size, in elements
}

// A syncPoint lists the FSDP collectives that must start or finish between two instructions of a pass.
type syncPoint struct {
	begun, ended int   // number of collectives that must have started, and finished
	arrive       []int // leases whose parameters are used from here on
}

// newPassSchedule plans a pass. It ignores the parameters that are in no group, because those are not sharded.
// sizes[i] is the number of elements of parameter i.
func newPassSchedule(uses []Use, paramGroups []paramGroup, sizes []int) *passSchedule {
	of := map[int]int{}
	for k, p := range paramGroups {
		for _, i := range p.params {
			of[i] = k
		}
	}
	gradients := gradientLeases(uses, sizes, of)
	t := &passSchedule{
		leases:     slices.Concat(parameterLeases(uses, paramGroups, of), gradients),
		syncPoints: make([]syncPoint, len(uses)+1),
	}
	t.window = placeLeases(t.leases)
	slices.SortStableFunc(t.leases, func(a, b lease) int { return cmp.Compare(a.startsAt(), b.startsAt()) })
	for k, l := range t.leases {
		t.syncPoints[l.startsAt()].begun = k + 1
		if l.gradients {
			t.syncPoints[l.until+1].ended = k + 1
			continue
		}
		h := &t.syncPoints[l.first]
		h.ended, h.arrive = k+1, append(h.arrive, k)
	}
	return t
}

// parameterLeases returns the periods (leases) during which each parameter group must be in memory for a pass. Two
// uses of a group share one lease, which saves a broadcast, if at most one other group is fetched between them.
func parameterLeases(uses []Use, paramGroups []paramGroup, of map[int]int) (all []lease) {
	type recent struct{ lease, leases int } // a group's latest lease, and the lease count at its last use
	seen := map[int]recent{}
	for at, u := range uses {
		for _, i := range u.Params {
			if _, sharded := of[i]; !sharded {
				continue
			}
			r, ok := seen[of[i]]
			if !ok || len(all) > r.leases+1 && all[r.lease].last < at {
				l := lease{paramGroup: paramGroups[of[i]], first: at}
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

// gradientLeases returns the period (lease) during which each parameter group's gradients occupy memory. Each lasts
// until the next group's gradients are complete. A lease has only those parameters of its group whose gradients the
// pass computes, which in a pipeline may not be all.
func gradientLeases(uses []Use, sizes []int, of map[int]int) (all []lease) {
	seen := map[int]int{}
	for at, u := range uses {
		for _, i := range u.Gradients {
			if _, sharded := of[i]; !sharded {
				continue
			}
			if _, ok := seen[of[i]]; !ok {
				seen[of[i]] = len(all)
				all = append(all, lease{gradients: true, first: at, from: at})
			}
			l := &all[seen[of[i]]]
			if !slices.Contains(l.params, i) {
				l.params, l.size = append(l.params, i), l.size+sizes[i]
			}
			l.last = at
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

// placeLeases lays out the leases in the buffer that they share. It assigns each lease, largest first, the lowest
// offset that is free for its duration, and returns the buffer's size in elements.
func placeLeases(leases []lease) (size int) {
	const line = 16 // elements per cache line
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
