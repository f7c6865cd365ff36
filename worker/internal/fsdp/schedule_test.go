package fsdp

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// sizesOf returns the size of each parameter, if each group has one.
func sizesOf(groups []paramGroup) (sizes []int) {
	for _, g := range groups {
		sizes = append(sizes, g.size)
	}
	return sizes
}

// TestScheduleOverwritesNothingInUse simulates random passes, with collectives running either as early or as late
// as allowed. In both cases each instruction must find its parameter groups in the window, and each gradient must
// be sent once and intact.
func TestScheduleOverwritesNothingInUse(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 1))
		groups, uses := make([]paramGroup, 1+r.IntN(8)), make([]Use, 1+r.IntN(30))
		for i := range groups {
			groups[i] = paramGroup{[]int{i}, 1 + r.IntN(50)}
		}
		for at := range uses {
			for range r.IntN(5) {
				uses[at].Params = append(uses[at].Params, r.IntN(len(groups)))
			}
		}
		for _, i := range r.Perm(len(groups)) {
			at := r.IntN(len(uses))
			uses[at].Gradients = append(uses[at].Gradients, i)
			uses = append(uses, Use{[]int{r.IntN(len(groups))}, []int{i}})
		}
		plan, early := newPassSchedule(uses, groups, sizesOf(groups)), seed%2 == 0
		window, placed, written := make([]*lease, plan.window), map[[2]int]*lease{}, map[*lease]bool{}
		fill := func(l *lease) {
			for k := range l.size {
				window[l.at+k] = l
			}
		}
		check := func(l *lease, at int) {
			for k := range l.size {
				if window[l.at+k] != l {
					t.Fatalf("seed %d, instruction %d: %+v has %+v in its place", seed, at, l, window[l.at+k])
				}
			}
		}
		for k := range plan.leases {
			if l := &plan.leases[k]; l.gradients {
				placed[[2]int{l.params[0], 1}] = l
			}
		}
		begun, ended := 0, 0
		for at, h := range plan.syncPoints {
			if begun = max(begun, h.begun); h.ended > begun {
				t.Fatalf("seed %d, instruction %d waits for %d collectives, of %d that were begun", seed, at, h.ended, begun)
			}
			for ; ended < h.ended || early && ended < begun; ended++ {
				if l := &plan.leases[ended]; l.gradients {
					check(l, at)
				} else {
					fill(l)
				}
			}
			for _, k := range h.arrive {
				placed[[2]int{plan.leases[k].params[0], 0}] = &plan.leases[k]
			}
			if at == len(uses) {
				break
			}
			for _, i := range uses[at].Gradients {
				if l := placed[[2]int{i, 1}]; !written[l] {
					fill(l)
					written[l] = true
				}
			}
			for _, i := range uses[at].Params {
				check(placed[[2]int{i, 0}], at)
			}
		}
		if ended != len(plan.leases) {
			t.Fatalf("seed %d: %d of %d collectives have ended", seed, ended, len(plan.leases))
		}
	}
}

// TestWindowHoldsFewGroups runs a forward and a backward pass over 40 layers, each with its own parameter
// group.
func TestWindowHoldsFewGroups(t *testing.T) {
	const layers, size = 40, 160
	groups, uses := make([]paramGroup, layers), make([]Use, 2*layers)
	for i := range layers {
		groups[i], uses[i], uses[2*layers-1-i] = paramGroup{[]int{i}, size}, Use{Params: []int{i}}, Use{[]int{i}, []int{i}}
	}
	plan := newPassSchedule(uses, groups, sizesOf(groups))
	if plan.window > 5*size || len(plan.leases) != 3*layers-2 { // the last two groups stay resident for the backward pass
		t.Errorf("a window of %d groups and %d collectives, want at most 5 and %d", plan.window/size, len(plan.leases), 3*layers-2)
	}
}

// A pipeline chunk may compute only some gradients of a group, and may use parameters that are not sharded.
func TestScheduleReducesOnlyWhatThePassComputes(t *testing.T) {
	plan := newPassSchedule([]Use{{Params: []int{2}, Gradients: []int{1, 2}}}, []paramGroup{{[]int{0, 1}, 30}}, []int{10, 20, 40})
	if l := plan.leases; len(l) != 1 || !l[0].gradients || !slices.Equal(l[0].params, []int{1}) || l[0].size != 20 {
		t.Errorf("the leases are %+v, want one for the 20 gradients of parameter 1", l)
	}
}
