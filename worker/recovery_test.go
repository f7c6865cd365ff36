package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// sessionOf returns a session that is ready for recoverState.
func sessionOf(t testing.TB, c *collective.Comm, st *State) *Session {
	if err := st.prepare(); err != nil {
		t.Fatal(err)
	}
	return newSession(&process{}, st, rankGroup{ctx: t.Context(), comm: c, rank: c.Rank(), size: c.Size()}, nil, topology.Links{})
}

// trained returns a session whose parameters, moments and State.Extra are filled with value.
func trained(t testing.TB, c *collective.Comm, step int, ready bool, value float32) *Session {
	extra := []Tensor{{Name: "a", Shape: []int{7}, Data: kernels.Of(make([]float32, 7))}}
	s := sessionOf(t, c, &State{Model: newRegression(5, 200, 1), Optimizer: &heavyBall{}, Rate: Constant(1), Extra: extra, step: step, ready: ready})
	for _, t := range s.st.all {
		if t.Data.Type == kernels.Float32 {
			copy(kernels.As[float32](t.Data), slices.Repeat([]float32{value}, t.Data.Len()))
		}
	}
	if err := s.st.store.Create(mesh.ReplicaKey(0)); err != nil {
		t.Fatal(err)
	}
	return s
}

// values returns the distinct values in a state.
func (st *State) values() []float32 {
	var all []float32
	for _, t := range st.all {
		if t.Data.Type == kernels.Float32 {
			all = append(all, kernels.As[float32](t.Data)...)
		}
	}
	return slices.Compact(all)
}

func TestCensus(t *testing.T) {
	ready := func(step int64) rankStatus { return rankStatus{Ready: true, Step: step} }
	pending, validating := rankStatus{Ready: true, Step: 6, Pending: true}, rankStatus{Ready: true, Step: 7, Validating: true}
	for _, x := range []struct {
		name               string
		status             []rankStatus
		leader             int
		followers, holders []int
	}{
		{"a new job", []rankStatus{{}, {}, {}}, 0, []int{0, 1, 2}, nil},
		{"a new rank", []rankStatus{ready(7), ready(7), {}, ready(7)}, 0, []int{2}, []int{0, 1, 3}},
		{"a rank without the last gradients", []rankStatus{ready(6), ready(7), ready(7), {}}, 1, []int{0, 3}, []int{1, 2}},
		{"a rank with the last gradients", []rankStatus{pending, ready(7)}, 1, []int{0}, []int{0, 1}},
		{"gradients of a step that no rank applied", []rankStatus{pending, ready(6)}, 0, nil, []int{0, 1}},
		{"gradients of an older step", []rankStatus{pending, ready(8)}, 1, []int{0}, []int{1}},
		{"initial values", []rankStatus{{Spent: true}, {}, ready(0)}, 2, []int{0, 1}, []int{2}},
		{"a validation that one rank has finished", []rankStatus{validating, ready(7)}, 1, []int{0}, []int{0, 1}},
		{"a validation that no rank has finished", []rankStatus{validating, validating}, 0, nil, []int{0, 1}},
	} {
		c := newCensus(x.status)
		holders := slices.DeleteFunc(allRanks(len(x.status)), func(r int) bool { return c.inventory()[r] == nil })
		if c.leader != x.leader || !slices.Equal(c.followers(), x.followers) || !slices.Equal(holders, x.holders) {
			t.Errorf("%s: leader %d, followers %v, holders %v: want %d, %v, %v", x.name, c.leader, c.followers(), holders, x.leader, x.followers, x.holders)
		}
	}
}

// Ranks that lack the newest state receive it from a rank that has it.
func TestRecoverySendsTheNewestState(t *testing.T) {
	collectivetest.Run(t, 5, func(t testing.TB, rank int, c *collective.Comm) {
		s := trained(t, c, 9, true, 9)
		switch rank {
		case 1:
			s = trained(t, c, 8, true, 8) // this rank was about to apply the step
		case 3:
			s = trained(t, c, 0, false, 0) // this rank has just started
		}
		if err := s.recoverState(); err != nil || s.st.step != 9 || !s.st.ready || !slices.Equal(s.st.values(), []float32{9}) {
			t.Errorf("step %d of %v: %v", s.st.step, s.st.values(), err)
		}
		x := []int64{1}
		if err := c.AllReduce(kernels.Of(x), kernels.Sum); err != nil || x[0] != 5 {
			t.Errorf("%d ranks continue, want 5: %v", x[0], err)
		}
	})
}

// A new rank may become rank 0 and publish checkpoints, so it needs the name of the run that the job resumed.
func TestANewRankGetsTheLineage(t *testing.T) {
	const lineage = "96bf42f0af06"
	collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
		s := trained(t, c, 0, false, 0)
		if rank == 1 {
			s = trained(t, c, 9, true, 9)
			s.st.lineage = lineage
		}
		if err := s.recoverState(); err != nil || s.st.lineage != lineage {
			t.Errorf("the lineage is %q, want %q: %v", s.st.lineage, lineage, err)
		}
	})
}

// If a rank is lost while it sends its state, the receivers keep their old state.
func TestInterruptedTransferKeepsTheOldState(t *testing.T) {
	network := inproc.NewNetwork()
	peers := []transport.Peer{{Rank: 0, ID: "0", Host: "h", Addr: "0"}, {Rank: 1, ID: "1", Host: "h", Addr: "1"}}
	fabrics := []transport.Fabric{network.Fabric("0"), network.Fabric("1")}
	lost := errors.New("it is lost")
	var st *State
	var ranks sync.WaitGroup
	errs := make([]error, len(peers))
	for rank, f := range fabrics {
		ranks.Go(func() {
			errs[rank] = func() error {
				m, err := f.Mesh(context.Background(), 1, rank, peers)
				if err != nil {
					return err
				}
				c := collective.New(m, topology.World{Hosts: []int{0, 0}}, rank, collective.Options{})
				if rank == 0 {
					newer := trained(t, c, 9, true, 9)
					census, err := newer.recovery.takeCensus()
					if err == nil {
						_, err = newer.recovery.catchUp(census)
					}
					if err = errors.Join(err, c.Broadcast(newer.st.all[0].Data, 0)); err != nil {
						return err
					}
					// Returns once the other rank has detected that this is not a broadcast.
					_ = c.AllReduce(kernels.Of([]int64{1}), kernels.Sum)
					return errors.Join(m.Close(lost), c.Close(), f.Close())
				}
				s := trained(t, c, 8, true, 8)
				st = s.st
				if err := s.recoverState(); err == nil {
					return fmt.Errorf("it has a whole state from a rank that was lost")
				}
				return errors.Join(m.Close(nil), c.Close(), f.Close())
			}()
		})
	}
	ranks.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	if !slices.Equal(st.values(), []float32{8}) || st.step != 8 || !st.ready {
		t.Errorf("left with %v of step %d, want what it had of step 8", st.values(), st.step)
	}
}
