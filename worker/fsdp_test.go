package worker

import (
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
)

func (m *tally) Borrow(run func(Loan) error) { m.lender, m.loan = run, &tallyLoan{tally: m} }

// tallyLoan is a tally's backward pass as a Loan, with one instruction per parameter.
type tallyLoan struct {
	*tally
	placed [3][]float32
	ready  func(int, []float32)
}

func (l *tallyLoan) PlaceParam(int, []float32)           {}
func (l *tallyLoan) PlaceGradient(i int, data []float32) { l.placed[i] = data }

func (l *tallyLoan) Uses() (uses []Use) {
	for _, i := range l.BackwardOrder() {
		uses = append(uses, Use{[]int{i}, []int{i}})
	}
	return uses
}

func (l *tallyLoan) Run(before func(int) error) error {
	for at, i := range l.BackwardOrder() {
		if err := before(at); err != nil {
			return err
		}
		l.pause()
		clear(l.placed[i])
		for r, on := range l.mask {
			for k := range l.placed[i] {
				l.placed[i][k] += on * pull(int(l.x[r]), i, k)
			}
		}
		l.ready(i, l.placed[i])
	}
	return nil
}

// account returns a, with the entries for the local shards replaced by their actual values.
func (o *fsdpState) account(a account) account {
	at, known := 0, false
	for i, p := range o.sharded.parts {
		if p.optimizer != nil {
			a.digest[i] = p.optimizer.(*chronicle).entries[0]
			for k, v := range kernels.As[float32](p.tensors[trainedVersion].Data) {
				if !known {
					a.origin, known = float32(math.Round(float64(v)/originStep))*originStep, true
				}
				a.added[at+k] = v - a.origin
			}
		}
		at += o.params[i].Data.Len()
	}
	return a
}

// TestShardedParametersOutliveAnyRank kills one rank or host at a time. In half of the schedules this happens just
// as the first rank has applied a step, so that the other ranks must apply it in the next generation.
func TestShardedParametersOutliveAnyRank(t *testing.T) {
	testsize.Long(t)
	var all tallies
	n := seedCount() / 4
	for k := range n {
		s := newSchedule(*seedFrom + 4e6 + uint64(k))
		s.sharded, s.scattered, s.ranks = false, true, 2+k%5
		for i := range s.disturbances {
			s.disturbances[i].calm = true
		}
		if k%2 == 0 {
			s.disturbances, s.ambush, s.ranks, s.raid = nil, 1+k%7, 3+k%4, k%4 == 0
		}
		synctest.Test(t, func(t *testing.T) { all.add(s.play(t)) })
	}
	t.Logf("%d schedules: %+v", n, all)
	if n >= 100 && (all.lost < n/2 || all.caught < n/10 || all.planned < n/20) {
		t.Errorf("the schedules are too dull to prove anything: %+v", all)
	}
	if all.torn > 0 {
		t.Errorf("%d ranks were left with nothing to go on from", all.torn)
	}
}

// TestShardedParametersAreWholeOrLost runs arbitrary schedules. A job may restart from the beginning, but never
// continues from a mixture of states.
func TestShardedParametersAreWholeOrLost(t *testing.T) {
	for k := range seedCount() / 16 {
		s := newSchedule(*seedFrom + 5e6 + uint64(k))
		s.sharded, s.scattered, s.loses = false, true, true
		synctest.Test(t, func(t *testing.T) { s.play(t) })
	}
}

// TestItinerariesOverwriteNothingInUse simulates random passes, with collectives running either as early or as late
// as allowed. In both cases each instruction must find its parameter groups in the window, and each gradient must
// be sent once and intact.
func TestItinerariesOverwriteNothingInUse(t *testing.T) {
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
		way, early := newPassSchedule(uses, groups), seed%2 == 0
		window, placed, written := make([]*lease, way.window), map[[2]int]*lease{}, map[*lease]bool{}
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
		for k := range way.leases {
			if l := &way.leases[k]; l.gradients {
				placed[[2]int{l.params[0], 1}] = l
			}
		}
		begun, ended := 0, 0
		for at, h := range way.syncPoints {
			if begun = max(begun, h.begun); h.ended > begun {
				t.Fatalf("seed %d, instruction %d waits for %d collectives, of %d that were begun", seed, at, h.ended, begun)
			}
			for ; ended < h.ended || early && ended < begun; ended++ {
				if l := &way.leases[ended]; l.gradients {
					check(l, at)
				} else {
					fill(l)
				}
			}
			for _, k := range h.arrive {
				placed[[2]int{way.leases[k].params[0], 0}] = &way.leases[k]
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
		if ended != len(way.leases) {
			t.Fatalf("seed %d: %d of %d collectives have ended", seed, ended, len(way.leases))
		}
	}
}

// TestTheWindowHoldsAFewParcels runs a forward and a backward pass over 40 layers, each with its own parameter
// group.
func TestTheWindowHoldsAFewParcels(t *testing.T) {
	const layers, size = 40, 160
	groups, uses := make([]paramGroup, layers), make([]Use, 2*layers)
	for i := range layers {
		groups[i], uses[i], uses[2*layers-1-i] = paramGroup{[]int{i}, size}, Use{Params: []int{i}}, Use{[]int{i}, []int{i}}
	}
	way := newPassSchedule(uses, groups)
	if way.window > 5*size || len(way.leases) != 3*layers-2 { // the last two groups stay resident for the backward pass
		t.Errorf("a window of %d groups and %d collectives, want at most 5 and %d", way.window/size, len(way.leases), 3*layers-2)
	}
}
