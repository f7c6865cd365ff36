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
)

// trained returns a state with two tensors that are filled with value.
func trained(step int, ready bool, value float32) *State {
	full := func(n int) kernels.Vector { return kernels.Of(slices.Repeat([]float32{value}, n)) }
	return &State{step: step, ready: ready, all: []Tensor{{Name: "a", Data: full(1000)}, {Name: "b", Data: full(7)}}}
}

// values returns the distinct values in a state.
func (st *State) values() []float32 {
	var all []float32
	for _, t := range st.all {
		all = append(all, kernels.As[float32](t.Data)...)
	}
	return slices.Compact(all)
}

// Ranks that lack the newest state receive it from a rank that has it. The other ranks do not wait for the
// transfer.
func TestTheNewestStateGoesToWhoLacksIt(t *testing.T) {
	ready := func(step int) syncStatus { return syncStatus{ready: true, step: step} }
	for _, c := range []struct {
		all  []syncStatus
		from int
		want []int
	}{
		{[]syncStatus{{}, {}, {}}, 0, []int{0, 1, 2}},
		{[]syncStatus{ready(7), ready(7), {}, ready(7)}, 0, []int{0, 2}},
		{[]syncStatus{ready(6), ready(7), ready(7), {}}, 1, []int{0, 1, 3}},
		{[]syncStatus{{}, {}, ready(0)}, 2, []int{0, 1, 2}},
		{[]syncStatus{{torn: true}, {}, {torn: true}, {}}, 1, []int{0, 1, 2, 3}},
		{[]syncStatus{{torn: true}, {}, ready(0)}, 2, []int{0, 1, 2}},
	} {
		if from, _ := newest(c.all); from != c.from || !slices.Equal(takers(c.all, from), c.want) {
			t.Errorf("%v: from rank %d to %v, want from %d to %v", c.all, from, takers(c.all, from), c.from, c.want)
		}
	}
	collectivetest.Run(t, 5, func(t testing.TB, rank int, c *collective.Comm) {
		st := trained(9, true, 9)
		switch rank {
		case 1:
			st = trained(8, true, 8) // this rank was about to apply the step
		case 3:
			st = trained(0, false, 0) // this rank has just started
		}
		err := synchronise(c, st, "", func() error { return errors.New("begun anew") })
		if err != nil || st.step != 9 || !st.ready || !slices.Equal(st.values(), []float32{9}) {
			t.Errorf("step %d of %v: %v", st.step, st.values(), err)
		}
		x := []int64{1}
		if err := c.AllReduce(kernels.Of(x), kernels.Sum); err != nil || x[0] != 5 {
			t.Errorf("%d ranks go on, want 5: %v", x[0], err)
		}
	})
}

// A new rank may become rank 0 and publish checkpoints, so it needs the name of the run that the job resumed.
func TestANewRankGetsTheLineage(t *testing.T) {
	const lineage = "96bf42f0af06"
	collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
		st := trained(0, false, 0)
		if rank == 1 {
			st = trained(9, true, 9)
			st.lineage = lineage
		}
		err := synchronise(c, st, "", func() error { return errors.New("started from the beginning") })
		if err != nil || st.lineage != lineage {
			t.Errorf("the lineage is %q, want %q: %v", st.lineage, lineage, err)
		}
	})
}

// If a rank is lost while it sends its state, the receivers keep their old state.
func TestHalfAStateIsWorthNothing(t *testing.T) {
	network := inproc.NewNetwork()
	peers := []transport.Peer{{Rank: 0, ID: "0", Host: "h", Addr: "0"}, {Rank: 1, ID: "1", Host: "h", Addr: "1"}}
	fabrics := []transport.Fabric{network.Fabric("0"), network.Fabric("1")}
	lost := errors.New("it is lost")
	st := trained(8, true, 8)
	var ranks sync.WaitGroup
	errs := make([]error, len(peers))
	for rank, f := range fabrics {
		ranks.Go(func() {
			errs[rank] = func() error {
				mesh, err := f.Mesh(context.Background(), 1, rank, peers)
				if err != nil {
					return err
				}
				c := collective.New(mesh, topology.World{Hosts: []int{0, 0}}, rank, collective.Options{})
				if rank == 0 {
					newer := trained(9, true, 9)
					err = errors.Join(c.Broadcast(kernels.Of(newer.counts()), 0), c.Broadcast(newer.all[0].Data, 0))
					if err != nil {
						return err
					}
					// Returns once the other rank has detected that this is not a broadcast.
					_ = c.AllReduce(kernels.Of([]int64{1}), kernels.Sum)
					return errors.Join(mesh.Close(lost), c.Close(), f.Close())
				}
				if err := stream(c, st, 0, true); err == nil {
					return fmt.Errorf("it has a whole state from a rank that was lost")
				}
				return errors.Join(mesh.Close(nil), c.Close(), f.Close())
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
