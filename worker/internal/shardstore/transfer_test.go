package shardstore

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Rank 1 receives the state of rank 0. Of its own tensors, one differs, one is zero, and one is already equal.
func TestStagedTransfer(t *testing.T) {
	key := mesh.ReplicaKey(0)
	moves := []mesh.Move{{From: 0, To: []int{1}, Spans: []mesh.Span{{Source: key, Target: key}}}}
	for _, fails := range []bool{false, true} {
		collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
			state := [][]float32{{1, 2, 3}, {42, 0, 3}}[rank]
			s := replicaIn(t, state)
			sent := 0
			d, err := s.Transfer(c, moves, true, func() {
				if sent++; fails && rank == 1 && sent == 2 {
					c.Close()
				}
			})
			if rank == 0 {
				return
			}
			if fails {
				if err == nil || !slices.Equal(state, []float32{42, 0, 3}) {
					t.Errorf("after a failed transfer: state %v, error %v; want the old values and an error", state, err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if len(d.staged) != 1 {
				t.Errorf("%d tensors were staged, want only the weight", len(d.staged))
			}
			if d.Install(); !slices.Equal(state, []float32{1, 2, 3}) {
				t.Errorf("state %v, want that of rank 0", state)
			}
		})
	}
}

// replicaIn returns a store whose weight and two moments are the three elements of state.
func replicaIn(t testing.TB, state []float32) *Store {
	weight := mesh.Tensor{Name: "w", Shape: []int{1}, Type: kernels.Float32, Len: 1}
	module := mesh.Module{Tensors: []mesh.Tensor{weight}, Params: 1, Order: []int{0}}
	l, err := mesh.Place(mesh.Settings{Shape: mesh.Shape{Stages: 1, Parts: 1}}, []mesh.Module{module}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{NewOptimizer: func(mesh.Key, []tensor.Tensor) (Optimizer, []tensor.Tensor, error) {
		return Optimizer{}, []tensor.Tensor{{Name: "m.w", Data: kernels.Of(state[1:2])}, {Name: "v.w", Data: kernels.Of(state[2:])}}, nil
	}})
	if err := s.SetModel(l, 0, []tensor.Tensor{{Data: kernels.Of(state[:1])}}, nil); err != nil {
		t.Fatal(err)
	}
	if err := s.Create(mesh.ReplicaKey(0)); err != nil {
		t.Fatal(err)
	}
	return s
}
